"""Rollback targets: the four known-good criteria, host availability and name resolution."""

from datetime import timedelta
from typing import Any
from unittest.mock import patch

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import SOURCE_HOST, Deployment, Environment, HostState
from apps.incidents.causes.suspects import get_go_live
from apps.releases.targets import get_by_identifier
from apps.releases.targets.candidates import MAX_RECENT_TARGETS, list_targets
from apps.releases.targets.probe import probe_due_environments, probe_targets
from apps.releases.tracking import host as hosted
from apps.releases.tracking.live_release import record_went_live, set_live
from apps.releases.tracking.traffic import get_traffic_slots
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.html import compact_html
from tests.incidents.support.suspects import rank_suspects_at
from tests.providers.factories import ConnectionFactory, redirect_connection
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import get_default_target

pytestmark = pytest.mark.core


@pytest.fixture(autouse=True)
def _clear_host_cache() -> None:
    hosted.clear_cache()


@pytest.fixture
def hosted_environment(mavericks: Organisation, simulators: Simulators) -> Environment:
    """Return production connected to the simulated host, with no deployments registered."""
    connection = ConnectionFactory(organisation=mavericks, simulators=simulators)
    service = ServiceFactory(organisation=mavericks, slug="portal")
    return EnvironmentFactory(service=service, connections={"hosting": connection})


def get_criteria_results(environment: Environment, version: str) -> dict[str, bool | None]:
    """Return the version's known-good criteria for an issue that began an hour ago. None means unknown."""
    targets = list_targets(environment, timezone.now() - timedelta(hours=1))
    target = next(candidate for candidate in targets if candidate.deployment.version == version)
    return {test.name: test.result for test in target.tests}


def test_each_criterion_has_result_and_reason(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=9, good=True, preview_reviewed=True)
    DeploymentFactory(environment=production, version="v2", hours_ago=5, good=False, preview_reviewed=False)
    DeploymentFactory(environment=production, version="v3")

    good = {"successful": True, "before_the_issue": True, "in_production": True, "preview_reviewed": True}
    assert get_criteria_results(production, "v1") == good
    assert get_criteria_results(production, "v2") == {**good, "successful": False, "preview_reviewed": False}
    assert get_criteria_results(production, "v3") == {
        "successful": None,
        "before_the_issue": False,
        "in_production": True,
        "preview_reviewed": None,
    }
    assert all(test.reason.endswith(".") for target in list_targets(production) for test in target.tests)


def test_targets_are_newest_first_with_rejection_reasons(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=9, good=True)
    DeploymentFactory(environment=production, version="v2", hours_ago=5)
    DeploymentFactory(environment=production, version="v3", hours_ago=1, good=True)
    production.refresh_from_db()

    targets = list_targets(production, timezone.now())

    assert [
        (candidate.deployment.version, candidate.known_good, candidate.rejection_reason) for candidate in targets
    ] == [
        ("v3", False, "Currently live."),
        ("v2", False, ""),
        ("v1", True, ""),
    ]


def test_default_target_is_latest_known_good(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=72, good=True)
    expected = DeploymentFactory(environment=production, version="v2", hours_ago=48, good=True)
    DeploymentFactory(environment=production, version="v3", hours_ago=24, good=False)
    DeploymentFactory(environment=production, version="v4", hours_ago=1, good=True)
    production.refresh_from_db()

    assert get_default_target(production, timezone.now() - timedelta(minutes=10)) == expected


def test_known_good_target_is_found_beyond_display_limit(production: Environment) -> None:
    expected = DeploymentFactory(environment=production, hours_ago=72, good=True)
    started_at = timezone.now() - timedelta(hours=48)
    for _ in range(MAX_RECENT_TARGETS + 1):
        DeploymentFactory(environment=production)
    production.refresh_from_db()

    assert get_default_target(production, started_at) == expected
    assert len(list_targets(production)) == MAX_RECENT_TARGETS + 1


def test_older_target_is_found_when_host_paginates(hosted_environment: Environment, simulators: Simulators) -> None:
    oldest = list(hosted.fetch_host_report(hosted_environment).deployments)[-1]
    hosted.clear_cache()
    simulators.update_settings("vercel", deployments_page=1)
    expected = DeploymentFactory(environment=hosted_environment, reference=oldest, hours_ago=9000, good=True)
    DeploymentFactory(environment=hosted_environment)
    hosted_environment.refresh_from_db()

    assert get_default_target(hosted_environment, timezone.now()) == expected


def test_host_is_queried_again_after_its_thread_failed_to_start(hosted_environment: Environment) -> None:
    start_error = RuntimeError("can't start new thread")
    with patch("threading.Thread.start", side_effect=start_error), pytest.raises(RuntimeError):
        hosted.fetch_host_report(hosted_environment)

    assert hosted.fetch_host_report(hosted_environment).deployments


def test_target_is_required_when_none_is_known_good(production: Environment) -> None:
    DeploymentFactory(environment=production)

    with pytest.raises(InvalidInputError, match="No earlier known good deployment") as exc_info:
        get_default_target(production, timezone.now())

    assert exc_info.value.extra["field"] == "target"


def test_target_can_be_given_by_id_reference_or_version(production: Environment) -> None:
    expected = DeploymentFactory(environment=production, reference="dpl_x", version="v1")

    for name in (str(expected.pk), "dpl_x", " v1 "):
        assert get_by_identifier(production, name) == expected


@pytest.mark.parametrize("references", [("dpl_1", "dpl_2"), ("v1", "dpl_2")])
def test_ambiguous_name_is_rejected(production: Environment, references: tuple[str, str]) -> None:
    expected, other = (
        DeploymentFactory(environment=production, version="v1", reference=reference) for reference in references
    )

    with pytest.raises(InvalidInputError, match="Specify the deployment ID") as exc_info:
        get_by_identifier(production, "v1")

    assert exc_info.value.code == "ambiguous"
    assert get_by_identifier(production, str(expected.pk)) == expected
    assert get_by_identifier(production, other.reference) == other


def test_foreign_and_unknown_targets_give_same_error(production: Environment) -> None:
    foreign = DeploymentFactory()
    errors = []
    for name in (str(foreign.pk), foreign.reference, "nothing", "\x00"):
        with pytest.raises(InvalidInputError) as exc_info:
            get_by_identifier(production, name)
        errors.append((exc_info.value.code, exc_info.value.message))

    assert set(errors) == {("unknown_reference", "target: no matching deployment found.")}


def test_host_listing_determines_usability(hosted_environment: Environment, simulators: Simulators) -> None:
    candidates = hosted.fetch_host_report(hosted_environment)
    assert candidates is not None
    reference = next(iter(candidates.deployments))
    DeploymentFactory(environment=hosted_environment, reference=reference, version="there", hours_ago=3, good=True)
    DeploymentFactory(environment=hosted_environment, reference="dpl_gone", version="gone", hours_ago=2, good=True)

    targets = {candidate.deployment.version: candidate for candidate in list_targets(hosted_environment)}

    assert (targets["there"].usable, targets["there"].state) == (True, "usable")
    assert targets["gone"].usable is False
    assert "no longer lists this deployment as ready" in targets["gone"].usable_reason


def test_targets_are_listed_while_host_is_unreachable(mavericks: Organisation) -> None:
    unreachable = ConnectionFactory(organisation=mavericks, base_url="http://127.0.0.1:1")
    environment = EnvironmentFactory(
        service=ServiceFactory(organisation=mavericks), connections={"hosting": unreachable}
    )
    DeploymentFactory(environment=environment, good=True, hours_ago=2)
    DeploymentFactory(environment=environment)
    environment.refresh_from_db()

    _newer, older = list_targets(environment)

    # usable=None: the host could not be asked whether the deployment is still available.
    assert (older.known_good, older.usable, older.state) == (True, None, "unknown")
    assert probe_targets(environment).problem.startswith("Could not connect to Vercel")


def test_probe_stores_host_response(hosted_environment: Environment) -> None:
    host_deployments = hosted.fetch_host_report(hosted_environment).deployments
    reference = next(candidate.reference for candidate in host_deployments.values() if candidate.served_production)
    DeploymentFactory(environment=hosted_environment, version="new")
    old = DeploymentFactory(environment=hosted_environment, reference=reference, version="old", hours_ago=50)
    assert old.served_at is None

    # The second call finds nothing due.
    assert probe_due_environments() == 1
    assert probe_due_environments() == 0

    old.refresh_from_db()
    hosted_environment.refresh_from_db()
    assert (old.usable, old.usable_reason) == (True, "Available on Vercel.")
    assert old.checked_at is not None
    assert old.served_at is not None
    assert hosted_environment.host_report["live"]


def test_page_shows_release_served_by_host_over_registered_one(hosted_environment: Environment, ivo: Person) -> None:
    DeploymentFactory(environment=hosted_environment, reference="dpl_other", version="v9")
    host = probe_targets(hosted_environment)
    hosted_environment.refresh_from_db()
    page = compact_html(sign_in(ivo).get("/services/portal/"))

    assert hosted_environment.live.reference == host.live.reference
    assert f"<b data-live>{hosted_environment.live.version}</b>" in page
    assert "Reported by Vercel" in page


def test_blue_and_green_are_shown_with_traffic_shares(
    hosted_environment: Environment, simulators: Simulators, ivo: Person
) -> None:
    host = hosted.fetch_host_report(hosted_environment)
    old = DeploymentFactory(environment=hosted_environment, reference=host.live.reference, version="v-old", hours_ago=5)
    canary = next(reference for reference in host.deployments if reference != old.reference)
    DeploymentFactory(environment=hosted_environment, reference=canary, version="v-new")
    record_went_live(hosted_environment, old, by=SYSTEM, pinned=False)
    page = compact_html(sign_in(ivo).get("/services/portal/"))
    assert "Blue: <b>v-old</b> 100% of traffic" in page
    assert "Green: <b>v-new</b> 0% (standby)" in page

    simulators.update_settings("vercel", rolling_release={"deployment": canary, "percent": 25})
    hosted.clear_cache()
    probe_targets(hosted_environment)
    rows = (
        make_api_client(ivo)
        .get(f"/api/v1/services/portal/environments/{hosted_environment.name}/traffic")
        .json()["items"]
    )
    assert [(row["colour"], row["version"], row["percent"]) for row in rows] == [
        ("blue", "v-old", 75),
        ("green", "v-new", 25),
    ]


@pytest.mark.parametrize(
    ("host_state", "shares"),
    [
        ({}, [("blue", "v1", 100), ("green", "v2", 0)]),
        ({"shares": {"v1": 90, "v2": 10}}, [("blue", "v1", 90), ("green", "v2", 10)]),
        ({"addresses": {"app": "v2", "api": "v1"}}, [("blue", "v1", None), ("green", "v2", None)]),
        ({"addresses": {"app": "v1", "api": "v1"}}, [("blue", "v1", 100), ("green", "v2", 0)]),
        ({"shares": {"v1": 90, "unknown": 10}}, []),
        ({"moving_to": "v2", "stuck_reason": "It crashes."}, []),
    ],
)
def test_traffic_shares_per_colour(host_state: dict[str, Any], shares: list[tuple[str, str, float | None]]) -> None:
    """Each share is (colour, version, percent of traffic); None means that the percentage is unknown."""
    now = timezone.now()
    blue, green = (
        Deployment(reference=name, version=name, deployed_at=now + timedelta(hours=hours))
        for hours, name in enumerate(("v1", "v2"))
    )
    assert [
        (colour.name, colour.deployment.version, colour.percent)
        for colour in get_traffic_slots(blue, [green, blue], HostState.from_stored(host_state))
    ] == shares
    # A single deployment has no blue/green split.
    assert get_traffic_slots(blue, [blue], HostState.from_stored({})) == []


def test_stale_host_response_is_not_a_mismatch(hosted_environment: Environment, ivo: Person) -> None:
    release = DeploymentFactory(environment=hosted_environment, reference="dpl_other")
    probe_targets(hosted_environment)

    record_went_live(hosted_environment, release, by=SYSTEM, pinned=True)

    assert "Could not confirm the live release" not in sign_in(ivo).get("/services/portal/").content.decode()


def test_failed_probe_keeps_usability(hosted_environment: Environment, simulators: Simulators) -> None:
    reference = next(iter(hosted.fetch_host_report(hosted_environment).deployments))
    release = DeploymentFactory(environment=hosted_environment, reference=reference)
    probe_targets(hosted_environment)
    release.refresh_from_db()
    before = (release.usable, release.checked_at)
    # Point the connection at a closed port so that the next probe fails.
    redirect_connection(hosted_environment.connections.get().connection, base_url="http://127.0.0.1:1")
    hosted.clear_cache()

    host_state = probe_targets(Environment.objects.get(pk=hosted_environment.pk))

    release.refresh_from_db()
    assert host_state.problem
    assert (release.usable, release.checked_at) == before


def test_release_just_before_issue_is_top_suspect(production: Environment) -> None:
    started_at = timezone.now() - timedelta(minutes=10)
    DeploymentFactory(environment=production, version="v1", deployed_at=started_at - timedelta(days=30))
    DeploymentFactory(environment=production, version="v2", deployed_at=started_at - timedelta(days=4))
    DeploymentFactory(
        environment=production,
        version="v3",
        deployed_at=started_at - timedelta(seconds=220),
        flags=["share"],
        migrations=[{"id": "1", "kind": "additive", "reversible": True}],
    )
    DeploymentFactory(environment=production, version="v4", deployed_at=started_at + timedelta(minutes=5))

    ranked = rank_suspects_at(production, started_at)

    assert [suspect.deployment.version for suspect in ranked] == ["v3", "v2", "v4"]
    assert [suspect.reason for suspect in ranked] == ["", "", ""]


def test_release_that_was_rolled_back_and_redeployed_is_still_top_suspect(production: Environment) -> None:
    started_at = timezone.now() - timedelta(minutes=50)
    good = DeploymentFactory(environment=production, version="v1", hours_ago=9)
    bad = DeploymentFactory(environment=production, version="v2", deployed_at=started_at - timedelta(minutes=4))
    record_went_live(production, good, by=SYSTEM, pinned=True)
    record_went_live(production, bad, by=SYSTEM, pinned=False)

    assert [candidate.deployment.version for candidate in rank_suspects_at(production, started_at)] == ["v2", "v1"]


def test_latest_release_is_a_suspect_regardless_of_age(production: Environment) -> None:
    old = DeploymentFactory(environment=production, hours_ago=24 * 90)

    assert [candidate.deployment for candidate in rank_suspects_at(production, timezone.now())] == [old]


def test_rollback_target_is_listed_as_live_after_rollback(production: Environment) -> None:
    old = DeploymentFactory(environment=production, hours_ago=9, good=True)
    DeploymentFactory(environment=production)
    record_went_live(production, old, by=SYSTEM, pinned=True)
    production.refresh_from_db()

    assert [candidate.rejection_reason for candidate in list_targets(production) if candidate.is_live] == [
        "Currently live."
    ]


def test_probe_checks_a_target_behind_the_recent_deployments(hosted_environment: Environment) -> None:
    oldest = list(hosted.fetch_host_report(hosted_environment).deployments)[-1]
    target = DeploymentFactory(environment=hosted_environment, reference=oldest, hours_ago=9000, good=True)
    for _ in range(MAX_RECENT_TARGETS):
        DeploymentFactory(environment=hosted_environment, hours_ago=1)

    probe_targets(hosted_environment)

    target.refresh_from_db()
    assert (target.usable, target.checked_at is not None) == (True, True)


def test_inconclusive_host_report_keeps_an_unavailable_finding(hosted_environment: Environment) -> None:
    gone = DeploymentFactory(environment=hosted_environment, version="v0.0.1", hours_ago=5000, good=True)
    probe_targets(hosted_environment)

    with patch.object(hosted.HostReport, "is_complete_since", return_value=False):  # the list no longer reaches back
        probe_targets(hosted_environment)
        (target,) = [target for target in list_targets(hosted_environment) if target.deployment == gone]

    assert target.usable is False


def test_go_live_time_of_a_suspect_is_kept_when_it_goes_live_again(production: Environment) -> None:
    releases = [DeploymentFactory(environment=production, hours_ago=hours_ago) for hours_ago in (9, 8)]
    times = [timezone.now() - timedelta(hours=hours_ago) for hours_ago in (6, 4, 2)]
    for release, since in zip([*releases, releases[0]], times, strict=True):
        set_live(production, release, since=since, source=SOURCE_HOST)
    assert get_go_live(releases[0], times[0] + timedelta(minutes=5)).at == times[0]
