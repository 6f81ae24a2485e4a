"""One responder takes a run from proposal to success with break-glass, as far as the rule's options allow."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.lifecycle import deactivate_person
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest, BreakGlass, PendingAcknowledgement
from apps.approvals.requests import Ballot
from apps.approvals.templatetags.break_glass import break_glass_link
from apps.incidents import lifecycle as incidents
from apps.metrics.segregation_of_duties.report import build_changes
from apps.notifications.models import Notification
from apps.providers.connections import lifecycle as connections
from apps.rollbacks import lifecycle
from apps.rollbacks.emergency import loses_data
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.proposals.withdrawal import expire_abandoned_proposals
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.db_triggers import constraints_disabled
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.fleet import get_member
from tests.rollbacks.support.flags import FLAGS_ONLY
from tests.rollbacks.support.shared_resources import assert_database_refuses
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.support.two_person_rule import get_production_connection
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in

LOSSY_PLAYBOOK = ONLY_HOSTING.replace("steps:", "data_loss: [Links created since the release]\nsteps:")


def is_offered(person, page_url):
    return "without approval (break-glass)</a>" in sign_in(person).get(page_url).text


def get_announcement(person):
    consume_events()
    return Notification.objects.get(person=person, deduplication_key__startswith="break-glass:").text


def test_any_responder_can_start_a_colleagues_proposal(scenario, second_operator):
    rollback = scenario.propose(ONLY_HOSTING)
    assert not is_offered(scenario.rae, rollback.get_absolute_url())
    enable_break_glass(scenario.organisation, covers_fix=False, covers_data_loss=False)
    assert is_offered(second_operator, rollback.get_absolute_url())
    assert not is_offered(scenario.ava, rollback.get_absolute_url())  # she can approve
    with raises_code("break_glass_refused"):
        use_break_glass(rollback.approval_request, scenario.mallory)

    use_break_glass(rollback.approval_request, second_operator)
    assert scenario.run(rollback).state == "succeeded"
    (change,) = build_changes(scenario.organisation, Rollback.objects.all())
    assert change.remarks == ["Second bypassed approval using break-glass"]


def test_data_loss_needs_its_own_option(scenario):
    enable_break_glass(scenario.organisation, covers_data_loss=False)
    rollback = scenario.propose(LOSSY_PLAYBOOK)
    assert "data-break-glass-denial" in sign_in(scenario.rae).get(rollback.get_absolute_url()).text
    with raises_code("break_glass_refused"):
        use_break_glass(rollback.approval_request, scenario.rae)
    session = open_use(EmergencyAction(scenario.environment, scenario.incident.pk), by=scenario.rae, reason="x")
    with pytest.raises(DatabaseError) as error, transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(break_glass=session, state="granted")
    assert error.value.__cause__.sqlstate == "RG015"

    enable_break_glass(scenario.organisation)
    use_break_glass(rollback.approval_request, scenario.rae)
    assert scenario.run(rollback).state == "succeeded"


def test_only_responders_are_told_why_break_glass_is_refused(scenario):
    enable_break_glass(scenario.organisation, covers_data_loss=False)
    approval_request = scenario.propose(LOSSY_PLAYBOOK).approval_request
    for person, is_told in ((scenario.rae, True), (scenario.mallory, False)):
        link = break_glass_link({"request": SimpleNamespace(person=person)}, approval_request)
        assert bool(link["denial_reason"]) is is_told


def test_only_the_remaining_steps_can_lose_data():
    steps = [{"position": 1}, {"position": 2, "risk": "destructive"}, {"position": 3}]
    plan = {"steps": steps, "losses": ["Orders since the backup"]}
    assert [loses_data(plan, position) for position in (1, 2, 3)] == [True, True, False]


def test_schema_risk_and_its_repair_lose_no_data():
    repair = {"position": 1, "risk": "destructive", "repairs_schema": True}
    assert not loses_data({"steps": [repair], "losses": ["Inserts may fail"], "schema_risk": "Inserts may fail"})


def test_gate_that_no_one_could_approve_is_a_use_of_its_own(scenario):
    enable_break_glass(scenario.organisation, covers_data_loss=False)
    rollback = scenario.propose(HOTFIX_PLAYBOOK)
    start = use_break_glass(rollback.approval_request, scenario.rae)
    gate = get_step_approval_request(scenario.run(rollback, until=is_awaiting_step_approval))

    assert is_offered(scenario.rae, f"/approvals/{gate.pk}/")
    assert (
        sign_in(scenario.rae).get(f"/approvals/{gate.pk}/break-glass/").context["submitted"]["reason"] == start.reason
    )
    assert use_break_glass(gate, scenario.rae) != start
    assert gate.pending_acknowledgements.filter(person=scenario.ava).exists()
    assert scenario.run(rollback).state == "succeeded"


@pytest.mark.core
def test_start_needs_an_open_incident_and_offers_to_reopen_it(scenario):
    enable_break_glass(scenario.organisation)
    rollback = scenario.propose(ONLY_HOSTING)
    incidents.resolve(scenario.incident, by=scenario.rae)
    with raises_code("break_glass_refused"):
        use_break_glass(rollback.approval_request, scenario.rae)
    browser, reopen_url = sign_in(scenario.rae), f"/incidents/{scenario.incident.pk}/reopening/"
    for url in (rollback.get_absolute_url(), f"/approvals/{rollback.approval_request_id}/break-glass/"):
        assert reopen_url in browser.get(url).text
    assert expire_abandoned_proposals() == 1
    assert reopen_url in browser.get(rollback.get_absolute_url()).text

    browser.post(reopen_url, {"reason": "Still failing"})
    assert "data-propose-again" in browser.get(rollback.get_absolute_url()).text
    assert use_break_glass(scenario.propose(ONLY_HOSTING).approval_request, scenario.rae)


def test_turning_a_flag_back_on_needs_the_fix_option_but_no_open_incident(scenario):
    enable_break_glass(scenario.organisation, covers_fix=False)
    run = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    sign_in(scenario.rae).post(f"/rollbacks/{run.pk}/flag-restorations/")
    approval_request = Rollback.objects.get(restores_flags_of=run.pk).approval_request
    with raises_code("break_glass_refused"):
        use_break_glass(approval_request, scenario.rae)
    use = open_use(EmergencyAction(scenario.environment, scenario.incident.pk), by=scenario.rae, reason="x")
    assert_database_refuses(approval_request, use)

    enable_break_glass(scenario.organisation)
    assert use_break_glass(approval_request, scenario.rae)


def test_overridden_rejection_is_shown_even_in_a_new_incident(scenario):
    enable_break_glass(scenario.organisation)
    rejected, note = scenario.propose(ONLY_HOSTING), "That release leaks sessions"
    lifecycle.vote_on_run(rejected, Ballot("reject", rejected.plan_hash, note=note), by=scenario.ava)
    scenario.incident = IncidentFactory(environment=scenario.environment)
    browser = sign_in(scenario.rae)
    assert note not in browser.get(f"/approvals/{scenario.propose(FLAGS_ONLY).approval_request_id}/break-glass/").text
    rollback = scenario.propose(ONLY_HOSTING)
    for url in (rollback.get_absolute_url(), f"/approvals/{rollback.approval_request_id}/break-glass/"):
        assert note in browser.get(url).text

    use = use_break_glass(rollback.approval_request, scenario.rae)
    assert note in get_announcement(scenario.cleo)
    assert note in browser.get(use.get_absolute_url()).text


def test_coordinated_rollback_keeps_the_approvals_that_it_has(fleet):
    enable_break_glass(fleet.organisation)
    lenient = fleet.publish("lenient", "approvals: {all_of: [founder]}")
    group = fleet.vote(fleet.propose([MemberRequest(fleet.web, lenient)], [fleet.eu, fleet.us]), fleet.ava)
    assert is_offered(fleet.rae, group.get_absolute_url())
    approval_request = get_member(group, fleet.web).approval_request
    assert group.plan_hash in sign_in(fleet.rae).get(f"/approvals/{approval_request.pk}/break-glass/").text

    session = use_break_glass(approval_request, fleet.rae)
    assert {bypassed.environment for bypassed in session.approval_requests.all()} == {fleet.eu, fleet.us}
    assert PendingAcknowledgement.objects.get().person == fleet.cleo
    announcement = get_announcement(fleet.cleo)
    assert all(bypassed.title in announcement for bypassed in session.approval_requests.all())
    assert fleet.run(group).state == "succeeded"


def test_only_operator_can_mark_a_stuck_step_as_done(scenario, stuck_rollback):
    arguments = {"by": scenario.rae, "reason": "Done by hand", "evidence": "The site works"}
    with raises_code("nobody_else"):
        requests.request_adoption(stuck_rollback, 1, **arguments)
    enable_break_glass(scenario.organisation)
    approval_request = requests.request_adoption(stuck_rollback, 1, **arguments)
    assert is_offered(scenario.rae, f"/rollbacks/{stuck_rollback.pk}/steps/1/")
    use_break_glass(approval_request, scenario.rae)
    assert stuck_rollback.steps.get().state == "succeeded"


def test_user_who_rotated_a_token_continues_only_in_a_browser_with_a_reason(scenario):
    enable_break_glass(scenario.organisation)
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    credentials = scenario.outside.account("vercel")["credentials"]
    connections.replace_credentials(get_production_connection(scenario), by=admin, credentials=credentials)
    assert scenario.run(rollback).state == "needs_operator"
    step_url = f"/rollbacks/{rollback.pk}/steps/1/"

    assert (
        make_api_client(admin).post(f"/api/v1{step_url}retry", {"reason": "x"}, "application/json").status_code == 403
    )
    browser = sign_in(admin)
    assert browser.post(f"{step_url}decision/", {"choice": "retry"}).context["error"].extra["field"] == "reason"
    browser.post(f"{step_url}decision/", {"choice": "retry", "reason": "The token had expired"})
    assert BreakGlass.objects.get().reason == "The token had expired"
    assert PendingAcknowledgement.objects.filter(person=scenario.ava).count() == 1
    request_path = f"/approvals/{BreakGlass.objects.get().approval_requests.get().pk}"
    for url in (f"{request_path}/", rollback.get_absolute_url()):
        assert browser.get(url).status_code == 200
    assert scenario.run(rollback).state == "succeeded"


def test_long_pause_can_be_ended_during_the_waiting_period(scenario):
    enable_break_glass(scenario.organisation)
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    rollback = scenario.approve(scenario.propose())
    scenario.run(rollback, until=lambda run: run.steps.filter(state="succeeded").exists())
    scenario.run(lifecycle.pause(rollback, by=admin, reason="Look first"))
    with constraints_disabled():
        backdate_rows(Rollback.objects.all(), timedelta(hours=2))
    for colleague in (scenario.rae, scenario.ava, scenario.cleo):
        deactivate_person(colleague, by=admin)

    assert lifecycle.resume(rollback, by=admin, reason="Still needed").state == "paused"
    use_break_glass(ApprovalRequest.objects.get(kind="rollback.resume"), admin)
    assert scenario.run(rollback).state == "succeeded"
