"""Proposals, forecasts and errors, through the loop and Postgres."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import timezone

from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Environment, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.detection import events
from apps.detection.models import Proposal, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.detection.response import FailureReport, forecast_environment, loop, proposing, wake
from apps.detection.response.forecast import Forecaster
from apps.detection.response.loading import load_snapshot
from apps.detection.response.release_problems import find_unproven_change
from apps.detection.response.responder import Responder
from apps.notifications.models import Notification
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import SchemaVerdict
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import DependencyStatus, LiveRelease
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import fail
from tests.detection.support.response import respond
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core


def get_report():
    return FailureReport.parse(Event.objects.get(kind=events.FAILURE_REPORTED.name).details)


def test_own_proposal_is_withdrawn_when_another_release_goes_live(calm_scenario, watch):
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert respond(calm_scenario.environment).reason == "awaiting_approval"
    fix = DeploymentFactory(environment=calm_scenario.environment)
    Environment.objects.update(live=fix, live_since=timezone.now())
    assert respond(calm_scenario.environment).action == "nothing"
    assert Rollback.objects.get().state == "cancelled"

    Environment.objects.update(live=calm_scenario.bad, live_since=calm_scenario.environment.live_since)
    assert not load_snapshot(watch.environment_id).state.monitors[0].has_proposed


def test_pre_approved_start_replaces_a_suggestion(calm_scenario, watch, pre_approval):
    Watch.objects.update(modes={get_trigger_key(list_triggers(watch)[0]): "suggest"})
    file_reports(calm_scenario)
    poll_watch_now(watch)
    Watch.objects.update(modes={})
    respond(calm_scenario.environment)
    assert [run.state for run in Rollback.objects.order_by("number")] == ["cancelled", "queued"]


def test_monitoring_change_is_suspect_until_a_round_passes(calm_scenario):
    since = timezone.now()
    environment = change_environment(calm_scenario.environment, by=SYSTEM, monitoring=MonitoringChange(paths=["/typo"]))
    for failures, is_suspect in ((1, True), (0, False)):
        environment.probe_rounds.create(
            organisation=environment.organisation, at=timezone.now(), requests=1, failures=failures
        )
        assert bool(find_unproven_change(environment, since, timezone.now())) is is_suspect


@pytest.mark.parametrize(
    ("obstacle", "reason"), [("", "run_in_progress"), ("freeze", "awaiting_approval"), ("target", "no_plan")]
)
def test_forecast_and_report_agree_with_what_happens(calm_scenario, watch, pre_approval, obstacle, reason):
    if obstacle == "freeze":
        start_freeze(
            calm_scenario.organisation, by=calm_scenario.rae, stops="rollbacks", scope="organisation", reason="Stop"
        )
    if obstacle == "target":
        Deployment.objects.update(good=None)
    forecast = forecast_environment(calm_scenario.environment)[watch.pk]
    assert respond(calm_scenario.environment).start_blocker == forecast.blocker
    assert forecast.awaits_target is (obstacle == "target")

    fail(calm_scenario.bad)
    assert loop.respond_to_due_environments() == 1
    respond(calm_scenario.environment)

    assert forecast.starts_automatically is Proposal.objects.exclude(pre_approval=None).exists() is (not obstacle)
    assert get_report().reason_code == reason


@pytest.mark.parametrize(("release", "starts"), [("good", True), ("older", False)])
def test_forecast_knows_which_release_the_playbook_sends(calm_scenario, release, starts):
    older = DeploymentFactory(environment=calm_scenario.environment, hours_ago=500)
    reference = (calm_scenario.good if release == "good" else older).reference
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK.replace("{target.reference}", reference)).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approve(calm_scenario, watch)
    decision = forecast_environment(calm_scenario.environment)[watch.pk].on_met_trigger
    assert ("whatever the target" not in decision.why_not_started) is starts

    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert (decision.action == "start") is Proposal.objects.exclude(pre_approval=None).exists() is starts


def test_forecast_awaits_no_target_if_the_live_release_is_known_good(calm_scenario, watch, pre_approval):
    Deployment.objects.update(good=None)
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(good=True)
    snapshot = load_snapshot(watch.environment_id)
    verifying = replace(snapshot, state=replace(snapshot.state, is_being_verified=True))
    forecast = Forecaster(verifying).forecast()[watch.pk]
    assert forecast.on_failed_verification.reason == "no_plan"
    assert not forecast.awaits_target


def test_forecast_knows_that_the_live_release_no_longer_fits_the_schema(
    calm_scenario, watch, pre_approval, monkeypatch
):
    Deployment.objects.update(good=True, verification_state="verified")
    assert forecast_environment(calm_scenario.environment)[watch.pk].on_failed_verification.action == "start"
    monkeypatch.setattr(SchemaVerdict, "is_satisfied", property(lambda verdict: not verdict.is_target_live))
    assert forecast_environment(calm_scenario.environment)[watch.pk].on_failed_verification.reason == "no_plan"


def test_failure_is_reported_although_planning_crashes(calm_scenario, watch, pre_approval, monkeypatch):
    fail(calm_scenario.bad)
    with monkeypatch.context() as patch:
        patch.setattr(proposing, "plan_rollback", lambda *args: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            loop.respond(calm_scenario.environment.pk)
    assert get_report().reason_code == "no_plan"
    assert respond(calm_scenario.environment).reason == "run_in_progress"


def test_change_during_a_pass_causes_another(calm_scenario, monkeypatch):
    monkeypatch.setattr(Responder, "act", lambda responder: wake([calm_scenario.environment]))
    respond(calm_scenario.environment)
    assert loop.get_due_responses().exists()


def test_trigger_is_not_promised_to_roll_back_a_release_that_is_weeks_old(calm_scenario, watch, pre_approval):
    backdate_rows(Deployment.objects.all(), timedelta(weeks=3))
    for period in calm_scenario.environment.live_periods.order_by("started_at"):
        backdate_rows(calm_scenario.environment.live_periods.filter(pk=period.pk), timedelta(weeks=3))
    Environment.objects.update(live_since=F("live_since") - timedelta(weeks=3))
    assert forecast_environment(calm_scenario.environment)[watch.pk].on_met_trigger.action == "propose"
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


@pytest.mark.parametrize(("outage_seconds", "is_woken"), [(100, True), (10, False)])
def test_recovery_of_a_data_store_wakes_the_loop_once(calm_scenario, watch, outage_seconds, is_woken):
    def wakes_loop(problem, at):
        response = respond(calm_scenario.environment)
        live = LiveRelease(calm_scenario.bad.reference, "host", dependencies=(DependencyStatus("db", problem),))
        apply_host_report(calm_scenario.environment, HostReport("Host", at, live=live))
        consume_events()
        response.refresh_from_db()
        return response.is_woken

    now = timezone.now()
    wakes_loop("has exited", now - timedelta(seconds=outage_seconds))
    assert wakes_loop("", now) is is_woken
    assert not wakes_loop("", now + timedelta(seconds=1))


def test_report_says_once_why_the_rollback_did_not_start(calm_scenario, watch, pre_approval):
    start_freeze(
        calm_scenario.organisation, by=calm_scenario.rae, stops="rollbacks", scope="organisation", reason="Stop"
    )
    fail(calm_scenario.bad)
    respond(calm_scenario.environment)
    consume_events()
    messages = Notification.objects.filter(approval_request=Rollback.objects.get().approval_request)
    reports = messages.filter(text__contains=get_report().next_step)
    assert {message.text.count("did not start automatically") for message in reports} == {1}


def test_api_renders_the_decision_from_its_codes(calm_scenario):
    fail(calm_scenario.bad)
    respond(calm_scenario.environment)
    url = "/api/v1/services/portal/environments/production/readiness"

    decision = make_api_client(calm_scenario.rae).get(url).json()["decision"]

    codes = [decision[name] for name in ("problem", "cause", "action", "reason")]
    assert codes == ["failed_verification", "release", "tell", "not_pre_approved"]
    assert decision["title"] == get_report().title
    assert calm_scenario.bad.version in decision["details"]
    assert decision["explanation"].endswith(f"no pre-approval. Next step: Roll back to {calm_scenario.good.version}.")
