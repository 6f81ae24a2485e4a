"""A pre-approved rollback waits if migrations are unknown, unless there is no database or the risk is accepted."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.exceptions import ApplicationError
from apps.databases.exemptions import revoke_exemption
from apps.databases.models import SchemaExemption
from apps.deployments.models import Deployment
from apps.detection import pre_approvals
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.detection.response import forecast_environment
from apps.notifications.models import Notification
from apps.releases.marking import mark_good
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import assess_target, load_plan
from apps.rollbacks.planning.formatting import NO_DATABASE, describe_database_impact
from apps.rollbacks.planning.schema_compatibility import UNKNOWN_FINDING_CODE
from tests.databases.conftest import (
    ADD_COUPON,
    allow_loopback,
    approve_pending_change,
    postgres,
    release_with,
    scratch_connection,
)
from tests.databases.factories import create_no_database_record
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import fail
from tests.detection.support.response import respond
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in

__all__ = ["allow_loopback", "postgres", "release_with", "scratch_connection"]

ENVIRONMENT_PATH = "/api/v1/services/portal/environments/production"
SCHEMA_URL = reverse("schema:detail", args=["portal", "production"])
EXEMPTIONS_URL = reverse("schema:create_exemption", args=["portal", "production"])
NO_DATABASE_FORM = {"statement": "no_database", "reason": "A static site"}
ADDITIVE = {"id": "0002_note", "kind": "additive", "reversible": True}


@pytest.fixture
def team(calm_scenario, watch):
    """A team with a pre-approval that does not accept unknown migrations, and releases that report none."""
    pre_approve(calm_scenario, watch, accepts_unknown_migrations=False)
    return calm_scenario


def meet_trigger(team):
    file_reports(team)
    poll_watch_now(Watch.objects.get())
    return Rollback.objects.get()


def get_monitor(team):
    return make_api_client(team.rae).get("/api/v1/monitors").json()["items"][0]


def record_no_database(person):
    body = {"kind": "no_database", "reason": "A static site"}
    return make_api_client(person).post(f"{ENVIRONMENT_PATH}/schema/exemptions", body, "application/json")


def approve_renewal(team):
    request = PreApproval.objects.get(is_pending_renewal=True).approval_request
    for person in (team.ava, team.cleo):
        cast_vote(request, Ballot("approve", request.content_hash), by=person)
    return request


def list_notices():
    return list(Notification.objects.filter(deduplication_key__startswith="pre-approval:", person__isnull=False))


def test_trigger_proposes_a_rollback_that_people_can_approve(team):
    rollback = meet_trigger(team)

    assert (rollback.state, rollback.automatic_proposal.pre_approval) == ("awaiting_approval", None)
    assert "unknown migrations" in respond(team.environment).wait_reason
    assert team.approve(rollback).state == "queued"


@pytest.mark.parametrize(("is_reported", "state"), [(False, "awaiting_approval"), (True, "queued")])
def test_failed_verification_starts_a_rollback_only_with_a_report(team, is_reported, state):
    Deployment.objects.update(migrations_reported=is_reported)
    assert get_monitor(team)["starts_automatically"] is is_reported

    fail(team.bad)
    respond()

    assert Rollback.objects.get().state == state


def test_connected_database_needs_no_report(calm_scenario, watch, release_with):
    yesterday = timezone.now() - timedelta(hours=24)
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(good=True, deployed_at=yesterday)
    release_with(ADD_COUPON)
    pre_approve(calm_scenario, watch, accepts_unknown_migrations=False)

    assert get_monitor(calm_scenario)["start_blocker"] == ""
    assert meet_trigger(calm_scenario).state == "queued"


@pytest.mark.parametrize(
    ("step", "state"),
    [
        ("{name: Revert, manual: Revert the commit and deploy.}", "awaiting_approval"),
        ('{name: Flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}', "queued"),
    ],
)
def test_playbook_without_a_target_waits_only_if_it_may_revert_code(calm_scenario, step, state):
    header, _steps = WATCHED_PLAYBOOK.split("steps:")
    playbook = calm_scenario.publish(f"{header}steps: [{step}]").playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approve(calm_scenario, watch, accepts_unknown_migrations=False)

    assert ("unknown migrations" in get_monitor(calm_scenario)["start_blocker"]) is (state != "queued")
    assert meet_trigger(calm_scenario).state == state


def test_team_is_told_before_a_failure_and_only_once(team, settings):
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"  # notifications are only queued
    respond()
    assert list_notices() == []  # the release is new, and its pipeline may still report

    Deployment.objects.update(verification_state="verified")
    respond()
    respond()

    [notice] = list_notices()
    blocker = get_monitor(team)["start_blocker"]
    assert notice.person == team.rae
    assert "Migrations were not reported for v2.31.0" in blocker
    assert blocker in make_api_client(team.rae).get(f"{ENVIRONMENT_PATH}/readiness").text
    assert 'data-starts="no"' in sign_in(team.rae).get("/automatic-rollbacks/").text


def test_team_that_reports_migrations_is_not_told(team, settings):
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"
    Deployment.objects.update(migrations_reported=True, verification_state="verified")

    assert respond(team.environment).start_blocker == ""
    assert list_notices() == []


def test_forecast_expects_no_report_from_the_release_after_an_unreported_one(team):
    mark_good(team.bad, by=team.rae, reason="It served without errors")
    Deployment.objects.filter(pk=team.bad.pk).update(verification_state="verified")

    [forecast] = forecast_environment(team.environment).values()

    assert "unknown migrations" in forecast.on_failed_verification.why_not_started


def test_risk_is_accepted_only_once_the_renewal_is_approved(team):
    browser = sign_in(team.rae)
    assert 'name="accepts_unknown_migrations"' in browser.get("/automatic-rollbacks/").text
    url = reverse("detection:request_pre_approval", args=[Watch.objects.get().pk])
    browser.post(url, {"renew": "on", "accepts_unknown_migrations": "on"})
    assert not get_monitor(team)["starts_automatically"]

    request = approve_renewal(team)

    assert request.title.endswith("even if migrations are unknown")
    assert pre_approvals.UNKNOWN_MIGRATIONS_RISK in sign_in(team.ava).get(f"/approvals/{request.pk}/").text
    assert get_monitor(team)["starts_automatically"]
    assert meet_trigger(team).state == "queued"


def test_renewal_keeps_the_acceptance_unless_it_says_otherwise(team):
    client, path = make_api_client(team.rae), f"/api/v1/monitors/{Watch.objects.get().pk}/pre-approval"
    for body, is_accepted in [
        ({}, False),
        ({"accepts_unknown_migrations": True}, True),
        ({}, True),
        ({"accepts_unknown_migrations": False}, False),
    ]:
        assert client.post(path, body, "application/json").status_code == 201
        approve_renewal(team)
        assert get_monitor(team)["pre_approval"]["accepts_unknown_migrations"] is is_accepted


def test_accepted_risk_does_not_cover_a_breaking_migration(calm_scenario, watch):
    pre_approve(calm_scenario, watch, accepts_unknown_migrations=True)
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(migrations=[{**ADDITIVE, "kind": "destructive"}])
    file_reports(calm_scenario)
    poll_watch_now(watch)

    assert respond(calm_scenario.environment).reason == "no_plan"
    assert not Rollback.objects.exists()


def test_no_database_needs_a_second_approver_and_removes_the_warning(team):
    assert record_no_database(team.rae).status_code == 202
    with pytest.raises(ApplicationError):
        approve_pending_change(team.rae)
    assert not get_monitor(team)["starts_automatically"]

    approve_pending_change(team.ava)

    assert get_monitor(team)["starts_automatically"]
    rollback = meet_trigger(team)
    assert rollback.state == "queued"
    assert UNKNOWN_FINDING_CODE not in [finding.get("code") for finding in rollback.plan.findings]
    assert describe_database_impact(load_plan(rollback)) == NO_DATABASE
    revoke_exemption(SchemaExemption.objects.get(), by=team.rae)
    assert assess_target(team.good, team.bad).compatibility == "unknown"


def test_team_of_one_records_no_database_alone(calm_scenario):
    solo = make_team_of_one(calm_scenario)
    playbook = solo.publish(WATCHED_PLAYBOOK).playbook
    watches.start(playbook, solo.environment, by=solo.rae, severity="P1", terms=pre_approvals.PreApprovalTerms())

    assert record_no_database(solo.rae).status_code == 201
    assert meet_trigger(solo).state == "queued"


def test_record_of_an_earlier_version_counts_once_it_is_confirmed(team):
    record = create_no_database_record(team.environment, team.rae, was_approval_checked=False)
    browser = sign_in(team.rae)
    assert assess_target(team.good, team.bad).compatibility == "unknown"
    assert "Confirm on the Database schema page" in get_monitor(team)["start_blocker"]
    assert make_api_client(team.rae).get(f"{ENVIRONMENT_PATH}/schema").json()["exemptions"][0]["needs_confirmation"]
    assert "Confirm that there is no database" in browser.get(SCHEMA_URL).text

    browser.post(EXEMPTIONS_URL, NO_DATABASE_FORM)
    assert not get_monitor(team)["starts_automatically"]
    approve_pending_change(team.ava)

    assert SchemaExemption.objects.get() == record
    assert meet_trigger(team).state == "queued"


@pytest.mark.parametrize(("kind", "compatibility"), [("additive", "unknown"), ("destructive", "needs_database_step")])
def test_no_database_hides_no_reported_migration(calm_scenario, kind, compatibility):
    environment, migrations = calm_scenario.environment, [{**ADDITIVE, "kind": kind}]
    DeploymentFactory(environment=environment, version="v2.30.5", hours_ago=48, migrations=migrations)
    create_no_database_record(environment, calm_scenario.rae)

    verdict = assess_target(calm_scenario.good, calm_scenario.bad)

    assert (verdict.compatibility, [row.id for row in verdict.migrations]) == (compatibility, [ADDITIVE["id"]])


def test_no_database_lapses_when_a_later_release_reports_a_migration(calm_scenario):
    create_no_database_record(calm_scenario.environment, calm_scenario.rae)
    assert assess_target(calm_scenario.good, calm_scenario.bad).has_no_database

    DeploymentFactory(environment=calm_scenario.environment, version="v3", hours_ago=0, migrations=[ADDITIVE])

    assert assess_target(calm_scenario.good, calm_scenario.bad).compatibility == "unknown"
