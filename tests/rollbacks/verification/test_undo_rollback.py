"""A rollback that made things worse: what people are told, and how they undo it."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest
import time_machine
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Organisation, Role
from apps.accounts.permission_codes import OPERATE, PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.requests import Ballot, StaleRequestError
from apps.communications.runs.stopped_runs import notify_operators
from apps.core.clock import frozen_at
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Environment, RunPurpose
from apps.health.models import ProbeRound
from apps.health.run_outcome import PathReading
from apps.health.samples import Readings
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.recovery import get_recovery, record_health
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.metrics.aggregation import Selection, select_runs
from apps.metrics.delivery import build_delivery_metrics
from apps.notifications.models import Notification
from apps.postmortems.facts import load_facts
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.dependencies import DependencyFailure
from apps.releases.tracking import get_active_pin, poll_host_now
from apps.rollbacks import commands, proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.failure_summary import load_summary
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.changes import Outcome
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning.effect_types import UNDO_WORDING
from apps.rollbacks.planning.title import get_run_noun
from apps.rollbacks.planning.undo import build_undo_definition, can_undo
from apps.rollbacks.presenters import get_display_state
from apps.rollbacks.progress.chart import build_chart
from apps.rollbacks.proposals.undo import withdraw_obsolete_undos
from apps.status_pages.updates.run_status import describe_phase, get_noun
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.client.watching import run_lines
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.client.support.command_line import run_cli
from tests.incidents.support.recoveries import get_row
from tests.incidents.support.suspects import get_recent_changes
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, get_member
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.outcomes import DOWN, FAULTY, HEALTHY, assess_at, make_worse, store_rounds
from tests.rollbacks.support.shared_resources import (
    assert_refused,
    create_responder,
    share,
)
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import may_be_default

__all__ = ["run_cli"]
FAILING_CHECK = "  - {name: Check, check: {path: /api/health, status: 418, within_seconds: 1}, on_failure: ask}\n"


@pytest.fixture
def run(scenario):
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


def propose_undo(run, person):
    run = Rollback.objects.get(pk=run.pk)
    return proposals.propose_undo(run, proposals.prepare_undo(run, by=person))


def passes_gate(run, version):
    return evaluate_gate(run.service, Environment.objects.get(pk=run.environment_id), version).passes


def get_concern(run):
    return get_recent_changes(Incident.objects.get(pk=run.incident_id)).caution.concern


def list_outcome_emails(person):
    consume_events()
    emails = Notification.objects.filter(person=person, delivery_channel="mail").order_by("created_at")
    return list(emails.filter(deduplication_key__regex="^(ended|made-worse|did-not-help|not-well):"))


@pytest.mark.core
def test_every_channel_names_the_risk_and_offers_the_undo(scenario):
    migration = {"id": "0018_parts", "kind": "destructive", "reversible": True}
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[migration])
    scenario.incident = Incident.objects.get(pk=scenario.incident.pk)
    run = make_worse(scenario.run(scenario.approve(scenario.propose())))

    browser = sign_in(scenario.rae)
    for subject in (scenario.incident, run):
        page = browser.get(subject.get_absolute_url()).text
        assert page.count(f"/rollbacks/{run.pk}/undo/") == 1
        assert "0018_parts" in page.partition("data-accepted-risks")[2].partition("</div>")[0]
        assert "data-result>" not in page
    assert "503 Service Unavailable" in page
    [email] = list_outcome_emails(scenario.rae)
    assert email.subject == "portal production: rollback RB-1 made things worse"
    for text in (
        "Undo rollback: ",
        "When the plan was made: ",
        "Errors: 50% → 100%.",
        "/cart failed before the rollback",
        "Not undone: Turn off the flags",
    ):
        assert text in email.text
    resource = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{run.pk}").json()
    assert [row["verdict"] for row in resource["outcome"]["paths"]] == ["worse", "worse"]
    offer = resource["outcome"]["undo"]
    assert (offer["likely_cause"], "0018_parts" in offer["accepted_risks"][0]) == ("", True)
    assert run_lines(resource)[-2] == f"Accepted risk: {offer['accepted_risks'][-1]}"
    assert "undo RB-1" in run_lines(resource)[-1]
    assert get_concern(run) == "undo_rollback"
    assert get_display_state(run) == "still_worse"
    assert "Action needed</span>" in browser.get("/rollbacks/").text
    assert not passes_gate(run, "v2.31.0")
    assert [step.action for step in propose_undo(run, scenario.rae).steps.all()] == ["promote"]


def test_undo_shows_no_baseline(scenario, run, monkeypatch):
    undo = propose_undo(make_worse(run), scenario.rae)
    monkeypatch.setattr("apps.rollbacks.progress.chart.add_baseline", lambda *_: Readings(baseline_error_percent=0))
    charts = [build_chart(run.incident, row.previous, run=row) for row in (run, undo)]
    assert [chart.readings.baseline_error_percent for chart in charts] == [0, None]


def test_plans_findings_are_only_history_after_a_recovery(scenario):
    migration = {"id": "0018_parts", "kind": "destructive", "reversible": True}
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[migration])
    scenario.incident = Incident.objects.get(pk=scenario.incident.pk)
    run = scenario.run(scenario.approve(scenario.propose()))
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 300, HEALTHY)
    assert assess_at(run, 300).outcome.verdict == "better"
    [email] = list_outcome_emails(scenario.rae)
    assert "Errors: 50% → 0%." in email.text
    assert email.state_text.endswith("Next step: Resolve the incident.")
    assert "0018_parts" not in email.text.replace(email.state_text, "")
    present, _, history = sign_in(scenario.rae).get(run.get_absolute_url()).text.partition("When the plan was made")
    assert ("0018_parts" in present, "0018_parts" in history) == (False, True)
    assert reverse("incidents:resolve", args=[run.incident_id]) in present


@pytest.mark.parametrize(("outage_seconds", "verdict"), [(50, "unknown"), (-600, "same")])
def test_rollback_is_not_called_ineffective_if_a_dependency_fails_after_it(scenario, run, outage_seconds, verdict):
    store_rounds(run, -120, 0, DOWN)
    store_rounds(run, 20, 400, DOWN)
    outage = DependencyFailure("the data store “db”", run.approved_at + timedelta(seconds=outage_seconds))
    with patch("apps.rollbacks.outcomes.assessment.list_failures", return_value=[outage]):
        assert assess_at(run, 400).outcome.verdict == verdict
    assert len(list_outcome_emails(scenario.rae)) == 1
    assert passes_gate(run, "v2.31.0") is (verdict == "same")


def test_slow_start_is_better_and_its_one_email_waits_for_that(scenario, run):
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 150, DOWN)
    store_rounds(run, 150, 300, HEALTHY)
    for seconds in (90, 150, 200):
        assert assess_at(run, seconds).outcome is None
    assert list_outcome_emails(scenario.rae) == []

    assert assess_at(run, 300).outcome.verdict == "better"
    [email] = list_outcome_emails(scenario.rae)
    assert "/cart passed again" in email.text
    response = make_api_client(scenario.rae).post(f"/api/v1/rollbacks/{run.pk}/undo", {}, "application/json")
    assert (response.status_code, response.json()["code"]) == (409, "undo_unavailable")


def test_undo_needs_the_same_approvers_and_keeps_the_release_marked(scenario, run):
    run = make_worse(run)
    with pytest.raises(ForbiddenError):
        propose_undo(run, scenario.mallory)
    browser = sign_in(scenario.rae)
    urls = {browser.post(f"/rollbacks/{run.pk}/undo/").url for _ in range(2)}
    undo = Rollback.objects.get(undoes_id=run.pk)
    assert urls == {undo.get_absolute_url()}
    assert "/cart failed before the rollback" in browser.get(undo.get_absolute_url()).text
    undo = proposals.replan(undo, *proposals.prepare_replan(undo, by=scenario.rae))
    assert (undo.state, undo.approval_request.slots.count()) == ("awaiting_approval", 2)
    assert get_run_noun(get_effects(undo)) == "undo"
    verification_attempt = run.previous.verification_attempt

    undo = scenario.run(scenario.approve(undo))

    environment = poll_host_now(undo.environment)
    assert (undo.state, environment.live) == ("succeeded", scenario.bad)
    assert list(environment.deployments.exclude(rolled_back_by="")) == [scenario.bad]
    assert environment.live.verification_attempt == verification_attempt
    assert get_effects(undo).release.wording == UNDO_WORDING
    assert (run.purpose, undo.purpose) == (RunPurpose.ROLL_BACK, RunPurpose.UNDO)
    assert list(Rollback.objects.remedies()) == [run]
    with patch("apps.postmortems.facts.get_code_changes", return_value=None) as get_code_changes:
        load_facts(Incident.objects.get(pk=run.incident_id))
    get_code_changes.assert_called_once_with(run)
    assert not passes_gate(run, "v2.31.0")
    assert get_concern(run) == "deploy_fix"
    incident = Incident.objects.get(pk=run.incident_id)
    assert incident.state == "investigating"
    assert reverse("rollbacks:roll_forward", args=[environment.pk]) in browser.get(incident.get_absolute_url()).text
    assert scenario.bad.version in " ".join(
        change.text for change in get_recent_changes(incident).changes if change.at <= incident.started_at
    )
    with pytest.raises(ApplicationError) as refusal:
        proposals.prepare(
            incident, by=scenario.rae, revision=run.revision, target=run.target, inputs={}, automatic=True
        )
    assert refusal.value.code == "made_worse"

    ProbeRound.objects.filter(at__gt=run.approved_at).delete()
    store_rounds(undo, 20, 120, FAULTY)
    assert assess_at(undo, 120).outcome.verdict == "better"
    assert not undo.stages.exists()
    assert "/cart failed." in list_outcome_emails(scenario.rae)[-1].text


@pytest.mark.parametrize("before", [HEALTHY, FAULTY], ids=["unmeasured fault", "measured fault"])
def test_passing_checks_after_an_undo_are_a_recovery_only_if_they_showed_the_fault(scenario, run, before):
    store_rounds(run, -120, 0, before)
    store_rounds(run, 20, 400, DOWN)
    undo = scenario.run(scenario.approve(propose_undo(assess_at(run, 400), scenario.rae)))
    poll_host_now(run.environment)
    ProbeRound.objects.filter(at__gt=run.approved_at).delete()
    for start, statuses in ((20, DOWN), (100, HEALTHY)):
        store_rounds(undo, start, start + 80, statuses)
        now = undo.approved_at + timedelta(seconds=start + 80)
        with frozen_at(now), time_machine.travel(now):
            incident = record_health(run.incident)
            page = sign_in(scenario.rae).get(undo.get_absolute_url()).text

    assert bool(get_recovery(incident).recovered_at) is (before == FAULTY)
    assert not get_row(incident).is_in_breach
    assert "data-result>" in page
    assert reverse("incidents:resolve", args=[incident.pk]) not in page


def test_undo_is_the_only_main_action_of_a_stopped_run_that_made_things_worse(scenario):
    solo = make_team_of_one(scenario)
    run = solo.run(solo.start(solo.propose(ONLY_HOSTING + FAILING_CHECK)))
    browser = sign_in(solo.rae)

    def get_step_options():
        return browser.get(run.get_absolute_url()).text.split("data-failure=")[1].split("</section>")[0]

    assert "action-bar" in get_step_options()
    assert "button-primary" in get_step_options()

    store_rounds(run, -120, 0, {"/": 500})
    store_rounds(run, 20, 90, {"/": 503})
    assert assess_at(run, 90).is_still_worse

    options = get_step_options()
    assert "Other options" in options
    assert "action-bar" not in options
    assert "button-primary" not in options


@pytest.mark.core
def test_team_of_one_undoes_a_stopped_run_and_can_deploy_the_fix(scenario, run_cli):
    solo = make_team_of_one(scenario)
    Organisation.objects.update(requires_redeployment_approval=False)
    run = solo.run(solo.start(solo.propose(ONLY_HOSTING + FAILING_CHECK)))
    store_rounds(run, -120, 0, {"/": 500})
    store_rounds(run, 20, 90, {"/": 503})
    run = assess_at(run, 90)
    assert (run.state, run.is_still_worse) == ("needs_operator", True)
    assert len(list_outcome_emails(solo.rae)) == 1

    code, _, stderr = run_cli(solo.rae, "undo", run.reference)

    assert code == 0, stderr
    assert solo.run(run).state == "cancelled"
    assert len(list_outcome_emails(solo.rae)) == 1
    assert load_summary(solo.run(run)).changes[0].effect == Outcome.CHANGED
    assert solo.run(Rollback.objects.get(undoes_id=run.pk)).state == "succeeded"
    assert load_summary(solo.run(run)).changes[0].effect == Outcome.UNDONE
    assert get_active_pin(poll_host_now(run.environment)).is_enforced_by_provider is False
    assert passes_gate(run, "v2.32.0")
    assert not passes_gate(run, "v2.31.0")


@pytest.mark.core
def test_queued_undo_starts_if_the_target_was_recorded_as_live_after_the_verdict(scenario):
    solo = make_team_of_one(scenario)
    run = solo.run(solo.start(solo.propose(ONLY_HOSTING + FAILING_CHECK)))
    store_rounds(run, -120, 0, {"/": 500})
    store_rounds(run, 20, 90, {"/": 503})
    outcome = assess_at(run, 90).stored_outcome
    Rollback.objects.update(stored_outcome=outcome | {"assessed_after_seconds": 0})
    assert poll_host_now(run.environment).live_since > run.approved_at

    undo = solo.start(propose_undo(run, solo.rae))

    assert undo.state == "queued"
    assert solo.run(run).state == "cancelled"
    assert solo.run(undo).state == "succeeded"
    assert run_lines(serialize_rollback(Rollback.objects.get(pk=undo.pk)))[0].startswith("RB-2  Return portal")


def test_end_of_the_replaced_releases_verdict_is_no_recovery(run):
    run = make_worse(run)
    run.environment.conditions.update(kind="verification", until=F("last_seen_at"), figures={"ending": "removed"})
    assert Rollback.objects.get(pk=run.pk).is_still_worse


def test_undo_does_not_blame_its_target_for_a_crash_during_the_rollback(scenario, run):
    run = make_worse(run)
    period = run.previous.live_periods.latest("started_at")
    crash = run.environment.conditions.create(
        organisation=run.organisation,
        kind="process",
        subject="web-1",
        live_period=period,
        since=run.first_call_at,
        last_seen_at=run.first_call_at,
        figures={"restarts": 3, "is_crashing": True},
    )

    def is_blamed():
        findings = proposals.prepare_undo(run, by=scenario.rae).draft.findings
        return any("web-1" in row["text"] for row in findings if row.get("code") == "target_was_failing")

    assert not is_blamed()
    run.environment.conditions.filter(pk=crash.pk).update(since=run.approved_at)
    assert is_blamed()


def test_error_rate_is_omitted_unless_every_path_was_measured(run):
    outcome = make_worse(run).outcome
    first, second = outcome.paths
    assert replace(outcome, paths=(replace(first, after=PathReading()), second)).figures == ""


def test_target_that_made_things_worse_is_not_suggested_until_it_is_marked_good(scenario, run):
    scenario.run(scenario.approve(propose_undo(make_worse(run), scenario.rae)))
    poll_host_now(run.environment)
    incident, browser = Incident.objects.get(pk=run.incident_id), sign_in(scenario.rae)

    assert not may_be_default(incident, run.target)
    page = browser.get("/services/portal/").text
    assert "data-unsafe-target" in page
    assert page.count("data-worse-attempt") == 1
    plan = proposals.prepare(incident, by=scenario.rae, revision=run.revision, target=run.target, inputs={})
    assert "target_made_worse" in [finding.get("code") for finding in plan.draft.findings]

    url = f"/api/v1/deployments/{run.target_id}/status"
    make_api_client(scenario.rae).post(url, {"good": True, "reason": "Repaired"}, "application/json")
    assert may_be_default(incident, run.target)
    page = browser.get("/services/portal/").text
    assert "data-unsafe-target" not in page
    assert "data-worse-attempt" not in page


def test_undo_does_not_wait_for_a_rollout_that_never_finishes(scenario):
    scenario.outside.update_settings("vercel", propagation_seconds=3600)
    run = scenario.approve(scenario.propose(ONLY_HOSTING))
    run = scenario.run(run, until=lambda run: run.steps.get().state == "verifying")
    assert poll_host_now(run.environment).desired == scenario.good

    run = make_worse(run)

    assert not passes_gate(run, "v2.31.0")
    undo = scenario.approve(propose_undo(run, scenario.rae))
    assert (undo.target, undo.previous) == (scenario.bad, scenario.good)
    assert scenario.run(run).state == "cancelled"


def test_undo_keeps_the_gate_before_the_switch(scenario):
    revision = scenario.publish(ONLY_HOSTING.replace("use: hosting", "approvals: {all_of: [founder]}, use: hosting"))
    proposal = proposals.prepare(scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={})
    definition = build_undo_definition(proposals.propose(*proposal))
    assert definition.steps[0].approvals == proposal.proposal_input.definition.steps[0].approvals


@pytest.mark.core
@pytest.mark.parametrize("is_repaired", [True, False], ids=["repair", "release"])
def test_later_change_ends_the_offer(scenario, run, is_repaired):
    undo = propose_undo(make_worse(run), scenario.rae)
    assert withdraw_obsolete_undos() == 0
    if is_repaired:
        store_rounds(run, 400, 500, HEALTHY)
    else:
        deploy_externally(scenario, "v2.29.1")
        poll_host_now(run.environment)

    run = assess_at(run, 500)

    assert (run.is_still_worse, run.made_worse, run.has_target_recovered) == (False, True, is_repaired)
    assert get_display_state(run) == "succeeded"
    page = sign_in(scenario.rae).get(run.get_absolute_url()).text
    assert 'data-effect="rollback.outcome_worsened"' in page
    assert f"/rollbacks/{run.pk}/undo/" not in page
    with pytest.raises(StaleRequestError):
        scenario.approve(undo)
    assert withdraw_obsolete_undos() == 1
    assert Rollback.objects.get(pk=undo.pk).state == "cancelled"


def test_undo_belongs_to_the_surviving_incident(scenario, run):
    survivor = incidents.declare(
        run.organisation, by=scenario.rae, title="Down", severity="P1", service=run.service, environment=run.environment
    )
    merge(run.incident, survivor, by=scenario.rae)
    make_worse(run)
    assert 'data-outcome="worse"' in sign_in(scenario.rae).get(survivor.get_absolute_url()).text
    assert propose_undo(run, scenario.rae).incident == survivor


def test_member_of_a_group_is_undone_alone(fleet):
    group = fleet.run(fleet.approve(fleet.propose([fleet.eu, fleet.us])))
    run = make_worse(get_member(group, fleet.eu))
    [email] = list_outcome_emails(fleet.rae)
    assert "Undo rollback: " in email.text
    browser = sign_in(fleet.rae)
    assert 'data-outcome="worse"' in browser.get(fleet.incident.get_absolute_url()).text
    page = browser.get(group.get_absolute_url()).text
    assert "Review and undo" in page
    assert "1 of 2 environments verified. Made things worse: " in page

    undo = propose_undo(run, fleet.rae)
    for person in (fleet.ava, fleet.cleo):
        commands.submit_ballot(undo, Ballot("approve", undo.plan_hash), by=person)

    undo.refresh_from_db()
    assert (undo.state, undo.environment, undo.group) == ("queued", fleet.eu, None)


@pytest.mark.parametrize(("stops", "is_sent"), [("deployments", True), ("rollbacks", False)])
def test_break_glass_and_freezes_treat_an_undo_as_a_rollback(scenario, run, stops, is_sent):
    enable_break_glass(scenario.organisation, covers_fix=False, covers_data_loss=False)
    start_freeze(scenario.organisation, by=SYSTEM, stops=stops, scope="organisation", reason="Audit")
    undo = propose_undo(make_worse(run), scenario.rae)

    use_break_glass(undo.approval_request, scenario.rae)
    loop.advance(undo.pk)

    assert undo.attempts.exists() is is_sent


def test_undo_with_break_glass_needs_permission_wherever_the_host_is_shared(scenario, run):
    share(scenario.environment, "hosting")
    responder = create_responder(scenario.environment)
    assert_refused(propose_undo(make_worse(run), scenario.rae).approval_request, responder)


def test_worse_member_holds_later_stages_until_an_operator_continues(fleet):
    fleet.revision = fleet.publish("ask", BOTH_APPROVERS, ROLLBACK_STEP.replace("use:", "on_failure: ask, use:"))
    group = fleet.approve(fleet.propose([fleet.eu], [fleet.us], [fleet.web]))
    fleet.reject_changes(fleet.us)
    group = fleet.run(group)
    make_worse(get_member(group, fleet.eu))
    requests.retry(get_member(group, fleet.us), 1, by=fleet.rae, reason="The host is back")

    group = fleet.run(group)

    assert (group.state, group.reason) == ("needs_operator", "Made things worse: RB-1. Stage 3 has not started.")
    assert notify_operators() == 1
    page = sign_in(fleet.rae).get(group.get_absolute_url()).text
    assert "Start stage 3 anyway" in page
    assert "data-propose-again" not in page
    fleet.run(commands.continue_after_failure(group, by=fleet.rae, stage=2, reason="It has its own database"))
    assert get_member(group, fleet.web).state == "succeeded"


def test_undo_is_not_reported_as_a_fix_a_rollback_or_a_failed_change(scenario, run):
    today = run.approved_at.date()
    selection = Selection(run.organisation, FULL_VISIBILITY, today - timedelta(days=90), today + timedelta(days=1))
    undo = scenario.approve(propose_undo(make_worse(run), scenario.rae))
    incident = Incident.objects.get(pk=run.incident_id)
    assert describe_phase(incident) == "We are working to restore the service."
    assert get_noun([undo]) == "procedure"
    assert "Undo approved" in str(build_chart(incident, external=True, run=undo))

    scenario.run(undo)

    assert list(select_runs(selection)) == [run]
    [delivery] = build_delivery_metrics(selection)
    assert delivery.failures == 1


def test_colleague_is_led_to_a_proposed_undo_and_back(scenario, run):
    propose_undo(make_worse(run), scenario.rae)
    resource = make_api_client(scenario.ava).get(f"/api/v1/rollbacks/{run.pk}").json()
    assert run_lines(resource)[-1].endswith(f"watch {run.incident_id}")
    assert "View the original rollback" in sign_in(scenario.ava).get(run.incident.get_absolute_url()).text


def test_aborted_rollout_leaves_nothing_to_undo(scenario):
    scenario.outside.update_settings("vercel", propagation_seconds=3600)
    run = scenario.approve(scenario.propose(ONLY_HOSTING))
    run = scenario.run(run, until=lambda run: run.steps.get().state == "verifying")
    poll_host_now(run.environment)
    assert can_undo(make_worse(run))

    Environment.objects.update(desired=None)

    assert "nothing to undo" in can_undo(Rollback.objects.get(pk=run.pk)).reason


def test_resolved_incident_keeps_its_next_step_and_archiving_claims_no_recovery(scenario, run):
    make_worse(run)
    incidents.resolve(run.incident, by=scenario.rae, anyway=True)
    incident = Incident.objects.get(pk=run.incident_id)
    browser = sign_in(scenario.rae)
    response = browser.get(incident.get_absolute_url())
    assert "Open post-mortem" in response.text
    assert "Reopen it to undo" in response.text

    Environment.objects.update(archived_at=timezone.now())

    assert "is archived" in can_undo(assess_at(run, 500)).reason
    assert not Rollback.objects.get(pk=run.pk).has_target_recovered


def test_each_role_is_offered_the_undo_only_if_it_may_propose_it(scenario, run):
    make_worse(run)
    offers = set()
    roles_by_permissions = {
        frozenset(role.permission_codes) & {SEE_INTERNAL, PROPOSE, OPERATE}: role
        for role in Role.objects.filter(organisation=run.organisation).order_by("slug")
    }
    for role in roles_by_permissions.values():
        person = PersonFactory(organisation=run.organisation, roles=[role.slug])
        page = sign_in(person).get(run.get_absolute_url(), follow=True).text
        response = make_api_client(person).post(f"/api/v1/rollbacks/{run.pk}/undo", {}, "application/json")
        offers.add((f"{run.pk}/undo/" in page, response.status_code))
    assert offers == {(True, 201), (False, 403)}
