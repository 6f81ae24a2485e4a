"""The default rollback target advances by itself, and incidents and users override automatic verdicts."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.deployments.services.lifecycle import change_environment
from apps.detection.alarms import verdicts
from apps.detection.alarms.detections import record_detection
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.releases.marking import mark_good
from apps.releases.overview import summarize_environments
from apps.releases.targets.candidates import MAX_RECENT_TARGETS, list_targets, select_default_target
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.incidents.factories import IncidentFactory
from tests.releases.support.default_target import fail_verification
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import get_default_target


def deploy(environment, version, hours_ago, state="", **fields):
    deployment = DeploymentFactory(environment=environment, version=version, hours_ago=hours_ago, **fields)
    Deployment.objects.filter(pk=deployment.pk).update(verification_state=state)
    return deployment


def hours_ago(hours):
    return timezone.now() - timedelta(hours=hours)


def declare(environment, started_hours_ago, resolved_hours_ago=None):
    incident = IncidentFactory(environment=environment, started_at=hours_ago(started_hours_ago))
    if resolved_hours_ago is not None:
        Incident.objects.filter(pk=incident.pk).update(state="resolved", resolved_at=hours_ago(resolved_hours_ago))
    return incident


def get_status(deployment):
    return get_eligibility(deployment).status


def get_default(environment):
    """Return the default target's version, after checking that proposals and the overview agree on it."""
    environment = Environment.objects.get(pk=environment.pk)
    target = select_default_target(list_targets(environment))
    (summary,) = summarize_environments(Environment.objects.filter(pk=environment.pk))
    assert summary.rollback_target == (target.deployment if target else None)
    return target.deployment.version if target else None


@pytest.fixture
@shared_rows()
def verified(production):
    """Return v2, which is verified, as is v1 before it. v3 is live."""
    deploy(production, "v1", 30, "verified")
    deployment = deploy(production, "v2", 20, "verified", commit="abc1234")
    deploy(production, "v3", 1)
    return deployment


@pytest.mark.parametrize(
    ("state", "good", "hours_live", "status", "default"),
    [
        ("verified", None, 0.1, "verified", "v2"),
        ("", True, 0.1, "marked_good", "v2"),
        ("inconclusive", None, 0.6, "unverified", "v2"),
        ("inconclusive", None, 0.4, "no_evidence", "v1"),
        ("failed", None, 5, "verification_failed", "v1"),
        ("failed", True, 5, "verification_failed", "v1"),
        ("verified", False, 5, "known_bad", "v1"),
    ],
)
def test_status_decides_the_default(production, state, good, hours_live, status, default):
    deploy(production, "v1", 30, "verified")
    deployment = deploy(production, "v2", 1 + hours_live, state, good=good)
    deploy(production, "v3", 1)
    assert (get_status(deployment), get_default(production)) == (status, default)


def test_window_is_the_environments_own(production):
    deployment = deploy(production, "v1", 1.1)
    deploy(production, "v2", 1)
    assert get_status(deployment) == "no_evidence"
    Environment.objects.update(verification_minutes=5)
    assert get_status(deployment) == "unverified"


def test_newer_release_is_not_a_default(production, verified):
    older = production.deployments.get(version="v1")
    record_went_live(production, older, by=SYSTEM, pinned=False)
    assert (get_status(verified), get_default(production)) == ("verified", None)


def test_automatic_rollback_finds_a_verified_target_behind_many_unverified_ones(production):
    expected = deploy(production, "v0", 100, "verified")
    for number in range(1, MAX_RECENT_TARGETS + 8):
        deploy(production, f"v{number}", 100 - number)
    production.refresh_from_db()

    assert get_default(production) == f"v{MAX_RECENT_TARGETS + 6}"
    assert get_default_target(production, allow_unverified=False) == expected
    Deployment.objects.update(verification_state="")
    with pytest.raises(InvalidInputError, match="unverified, so automatic rollbacks do not use it"):
        get_default_target(production, allow_unverified=False)


def test_only_a_later_mark_overrides_a_failed_verification(production, verified, ada):
    mark_good(verified, by=ada, reason="Looks fine")
    fail_verification(verified)
    assert get_default(production) == "v1"
    mark_good(verified, by=ada, reason="The errors came from the CDN")
    assert (get_status(verified), get_default(production)) == ("marked_good", "v2")


def test_redeploying_failed_code_does_not_make_it_a_target(production):
    deploy(production, "v1", 9, "failed", commit="abc1234")
    restart = deploy(production, "v1", 5, commit="abc1234")
    deploy(production, "v2", 1)
    assert (get_status(restart), get_default(production)) == ("verification_failed", None)


def test_going_live_again_does_not_erase_a_failure(production):
    deployment = deploy(production, "v1", 9)
    fail_verification(deployment)
    deploy(production, "v2", 1)
    record_went_live(production, Deployment.objects.get(pk=deployment.pk), by=SYSTEM, pinned=False)
    assert get_status(deployment) == "verification_failed"


@pytest.mark.parametrize(
    ("started", "resolved", "status"),
    [
        (9.9, 9.8, "no_evidence"),  # in the window, though declared only now
        (9, 8, "unverified"),  # after the window
        (11, 9.8, "unverified"),  # the release fixed it
        (11, 1.2, "no_evidence"),  # no whole window remained
        (11, None, "no_evidence"),
        (1, None, "unverified"),  # began with the next release
    ],
)
def test_incident_counts_by_the_time_of_its_impact(production, started, resolved, status):
    deployment = deploy(production, "v1", 10)
    deploy(production, "v2", 1)
    declare(production, started, resolved)
    assert get_status(deployment) == status


def test_changing_the_window_keeps_the_status_of_earlier_releases(production):
    served_whole_window = deploy(production, "v1", 10)
    served_briefly = deploy(production, "v2", 9.4)
    live = deploy(production, "v3", 9.3)
    for minutes in (60, 1):
        change_environment(production, by=SYSTEM, verification_minutes=minutes)
        assert [get_status(served_whole_window), get_status(served_briefly)] == ["unverified", "no_evidence"]
    assert live.live_periods.get().verification_minutes == 30

    deploy(production, "v4", 1)
    served_new_window = deploy(production, "v5", 0.5)
    deploy(production, "v6", 0.4)
    assert get_status(served_new_window) == "unverified"


def test_incident_counts_in_each_environment_that_it_affects(production, ivo):
    deployment = deploy(production, "v1", 10)
    incident = declare(EnvironmentFactory(service=production.service, name="eu"), 9.9)
    assert get_status(deployment) == "unverified"
    scope.add_environments(incident, [production], by=ivo)
    assert get_status(deployment) == "no_evidence"


def test_false_alarm_does_not_count(production, ivo):
    deployment = deploy(production, "v1", 10)
    incident = record_detection(production, title="Errors", description="5xx", severity="P1")
    Incident.objects.update(started_at=hours_ago(9.9))
    incidents.identify(incident, by=ivo, suspect=deployment)
    assert get_status(deployment) == "incident_cause"
    verdicts.set_verdict(incident, by=ivo, is_real=False)
    assert get_status(deployment) == "unverified"


def test_cause_named_later_excludes_a_verified_release_until_corrected(production, verified, ivo):
    incident = declare(production, 5, 4)
    client, url = make_api_client(ivo), f"/api/v1/incidents/{incident.pk}/cause"
    client.post(url, {"suspect": str(verified.pk)}, "application/json")

    reason = f"This release was named as the cause of {incident.reference}."
    assert get_default(production) == "v1"
    target_status = client.get(f"/api/v1/deployments/{verified.pk}").json()["target_status"]
    assert target_status == {"state": "incident_cause", "eligible": False, "reason": reason}
    assert reason in sign_in(ivo).get("/services/portal/").content.decode()

    assert client.post(url, {}, "application/json").status_code == 409
    assert get_default(production) == "v1"
    assert client.post(url, {"suspect": None}, "application/json").json()["suspect"] is None
    assert get_default(production) == "v2"


@pytest.mark.parametrize(
    ("permission", "origin", "is_named"),
    [
        ("see_internal", "here", True),
        ("register_deployments", "here", False),
        ("see_internal", "elsewhere", False),
        ("see_internal", "merged", False),
    ],
)
def test_incident_is_named_only_with_internal_access_to_it(production, verified, ivo, permission, origin, is_named):
    eu = EnvironmentFactory(service=production.service, name="eu")
    incident = declare(eu if origin == "elsewhere" else production, 5)
    scope.add_environments(incident, [production], by=ivo)
    incidents.identify(incident, by=ivo, suspect=verified)
    if origin == "merged":
        incident = merging.merge(incident, declare(eu, 4), by=ivo)
    person = add_scoped_person(production, ["see", permission])
    client = make_api_client(person)
    query = {"service": "portal", "environment": "production", "version": "v2"}

    responses = [
        sign_in(person).get("/services/portal/"),
        client.get("/api/v1/deployments"),
        client.get(f"/api/v1/deployments/{verified.pk}"),
        client.get("/api/v1/verification", query),
    ]

    for response in responses:
        assert "named as the cause of" in response.text
        assert (incident.reference in response.text) is is_named


def test_cause_form_withdraws_the_suspect(production, verified, ivo):
    incident = incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    sign_in(ivo).post(f"{incident.get_absolute_url()}cause/", {"suspect": ""})
    assert get_default(production) == "v2"


@pytest.mark.parametrize("is_elsewhere", [False, True])
def test_mark_during_an_incident_does_not_override_a_cause_named_later(production, verified, ivo, is_elsewhere):
    suspect = verified
    if is_elsewhere:
        suspect = deploy(EnvironmentFactory(service=production.service, name="eu"), "v2", 9, commit="abc1234")
    incident = declare(suspect.environment, 5)
    mark_good(verified, by=ivo, reason="Looks fine")
    incidents.identify(incident, by=ivo, suspect=suspect)
    assert get_default(production) == "v1"


def test_only_a_later_mark_overrides_a_cause(production, verified, ada, ivo):
    mark_good(verified, by=ada, reason="Looks fine")
    incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    assert get_default(production) == "v1"
    mark_good(verified, by=ada, reason="The flag that broke it is off")
    assert get_default(production) == "v2"


@pytest.mark.parametrize(("kind", "default"), [("production", "v1"), ("staging", "v2")])
def test_cause_in_another_environment_counts_if_that_is_production(production, verified, ivo, kind, default):
    other = EnvironmentFactory(service=production.service, name="other", kind=kind)
    incident = incidents.identify(declare(other, 5), by=ivo, suspect=deploy(other, "v2", 9, commit="abc1234"))
    assert get_default(production) == default
    assert incident.reference not in get_eligibility(verified).describe(FULL_VISIBILITY)


@pytest.mark.parametrize("survivor_names_one", [False, True])
def test_cause_of_a_merged_incident_counts_until_the_survivor_is_corrected(
    production, verified, ivo, survivor_names_one
):
    duplicate = incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    survivor = declare(production, 4)
    if survivor_names_one:
        incidents.identify(survivor, by=ivo, suspect=production.deployments.get(version="v3"))
    merging.merge(duplicate, survivor, by=ivo)
    assert survivor.reference in get_eligibility(verified).describe(FULL_VISIBILITY)

    incidents.identify(survivor, by=ivo, no_release=True)
    assert get_default(production) == "v2"


def test_merges_do_not_override_a_mark_that_followed_the_cause(production, verified, ivo):
    incident = incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    mark_good(verified, by=ivo, reason="The flag that broke it is off")
    for _ in range(2):
        incident = merging.merge(incident, declare(production, 4), by=ivo)
        assert (incident.suspect, get_default(production)) == (verified, "v2")


def test_withdrawn_cause_stays_withdrawn_when_the_survivor_is_merged(production, verified, ivo):
    duplicate = incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    survivor = merging.merge(duplicate, declare(production, 4), by=ivo)
    incidents.identify(survivor, by=ivo, no_release=True)
    for _ in range(2):
        survivor = merging.merge(survivor, declare(production, 4), by=ivo)
        assert get_default(production) == "v2"


def test_further_merges_keep_the_cause_of_an_earlier_duplicate(production, verified, ivo):
    eu = EnvironmentFactory(service=production.service, name="eu")
    duplicate = incidents.identify(declare(production, 5), by=ivo, suspect=verified)
    survivor = merging.merge(duplicate, declare(eu, 4), by=ivo)
    second_duplicate = incidents.identify(declare(eu, 4), by=ivo, suspect=deploy(eu, "v9", 5))

    merging.merge(second_duplicate, survivor, by=ivo)
    assert get_status(verified) == "incident_cause"
    merging.merge(survivor, declare(eu, 3), by=ivo)
    assert get_status(verified) == "incident_cause"


@pytest.mark.parametrize(
    ("days_old", "later_count", "warning"),
    [
        (13, 4, ""),
        (21, 1, "v0 is 21 days old."),
        (2, MAX_RECENT_TARGETS + 5, "v0 is 25 releases behind the live one."),
    ],
)
def test_old_target_has_a_warning(production, ivo, days_old, later_count, warning):
    deploy(production, "v0", days_old * 24, "verified")
    for number in range(later_count):
        deploy(production, f"v1.{number}", (later_count - number) / 60)
    production.refresh_from_db()

    assert get_default(production) == "v0"
    assert select_default_target(list_targets(production)).staleness == warning
    browser = sign_in(ivo)
    for path in ("/", "/services/", "/services/portal/") if warning else ():
        assert warning in browser.get(path).content.decode(), path


def test_uptime_before_monitoring_makes_a_release_a_target_but_not_known_good(production):
    deployment = deploy(production, "v1", 10)
    Deployment.objects.update(discovered=True, already_live_at=hours_ago(1.01))
    deploy(production, "v2", 1)

    eligibility = get_eligibility(deployment)

    assert (get_default(production), eligibility.is_known_good) == ("v1", False)
    assert "may not have been monitored" in eligibility.reason
