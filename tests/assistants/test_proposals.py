"""An assistant's proposal needs people, and gives no one a way around the two-person rule."""

import pytest
from django.db import DatabaseError, transaction
from django.urls import reverse

from apps.approvals.events import APPROVAL_REQUESTED
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.ballot import Ballot
from apps.chat.live_messages import _iter_approval_facts
from apps.core.exceptions import ApplicationError
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope import add_environments
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.rollbacks import commands, proposals
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.events import PROPOSED
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import approved_plan
from apps.rollbacks.planning.approval_rules import withdraw_outdated
from apps.rollbacks.proposals import declaration
from apps.timeline.models import Event
from apps.webhooks.payloads import build_payload
from rollback_portal.client.rollbacks import _format_requester
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.assistants.support.client import Assistant
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.errors import raises_code
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.two_person_rule import (
    NO_APPROVAL_PLAYBOOK,
    ROLLBACK_STEP,
    create_twin_environment,
    get_production_connection,
)
from tests.support.clients import make_api_client, sign_in

PROPOSAL = {"incident": "INC-1", "playbook": "only-hosting"}
# It does not change production, so a person's proposal of it starts at once, as in staging.
UNATTENDED_PLAYBOOK = NO_APPROVAL_PLAYBOOK.replace(
    ROLLBACK_STEP, "{name: Check, check: {path: /api/health, status: 200}}"
)


def propose(assistant, **arguments):
    result = assistant.call("propose_rollback", **(PROPOSAL | arguments))
    return Rollback.objects.get(number=result["reference"].removeprefix("RB-"))


def vote(rollback, person, decision="approve"):
    commands.submit_ballot(rollback, Ballot(decision, rollback.plan_hash, note="Reviewed"), by=person)
    rollback.refresh_from_db()


def create_severity_rules(scenario):
    for severity, roles in (("P1", ["founder", "client-success-lead"]), ("P3", ["founder"])):
        Rule.objects.create(
            organisation=scenario.organisation,
            name=severity,
            severities=[severity],
            required_approvers={"all_of": roles},
        )
        approve_configuration()


def assert_database_refuses(queryset, message, **changes):
    with pytest.raises(DatabaseError, match=message), transaction.atomic():
        queryset.update(**changes)


def test_commander_previews_the_plan_without_proposing_it(scenario, assistant):
    scenario.publish(ONLY_HOSTING)
    preview = assistant.call("dry_run_rollback", service="portal", playbook="only-hosting")
    assert preview["target"] == "v2.30.4"
    assert [step["name"] for step in preview["steps"]] == ["Put the previous version back"]
    assert not Rollback.objects.exists()
    assert Assistant(scenario.mallory).get_error("dry_run_rollback", service="portal")["code"] == "forbidden"


def test_webhooks_mark_the_proposal(scenario, assistant):
    scenario.publish(ONLY_HOSTING)
    propose(assistant)
    for kind in (PROPOSED, APPROVAL_REQUESTED):
        assert build_payload(Event.objects.get(kind=kind.name))["data"]["via_assistant"]


def test_proposal_without_approvers_waits_for_its_owner(scenario, assistant):
    Rule.objects.create(
        organisation=scenario.organisation,
        name="No approval",
        kinds=["rollback.start"],
        environment=scenario.environment,
    )
    approve_configuration()
    scenario.publish(UNATTENDED_PLAYBOOK)
    rollback = propose(assistant, playbook="alone")
    assert rollback.state == "awaiting_approval"
    assert not rollback.approval_request.slots.exists()
    assert "Rae (via assistant)" in Notification.objects.get(person=scenario.rae).text
    assert "Requested by Rae (via assistant)" in sign_in(scenario.rae).get("/").text
    colleague = PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
    with pytest.raises(ApplicationError):
        vote(rollback, colleague)

    first_request = rollback.approval_request
    rollback = proposals.replan(rollback, *proposals.prepare_replan(rollback, by=scenario.rae))
    requests = ApprovalRequest.objects.filter(pk=rollback.approval_request_id)
    assert_database_refuses(Rollback.objects.all(), "A person must approve or start", state="queued")
    assert_database_refuses(requests, "immutable", via_assistant=False)
    assert_database_refuses(requests, "assistant_proposal_has_own_decision", pre_approval=first_request)
    assert scenario.start(rollback).state == "queued"
    persons_run = proposals.propose(
        *proposals.prepare(
            scenario.incident, by=scenario.rae, revision=rollback.revision, target=scenario.good, inputs={}
        )
    )
    assert persons_run.state == "queued"


def test_owner_cannot_approve_through_any_channel(scenario):
    scenario.publish(ONLY_HOSTING)
    owner = PersonFactory(organisation=scenario.organisation, name="Olu", roles=["incident-commander", "founder"])
    assistant = Assistant(owner)
    assert assistant.get_error("propose_rollback", **PROPOSAL, accepts=[], confirm="portal")["code"] == "invalid"
    rollback = propose(assistant)
    with raises_code("forbidden"):
        vote(rollback, owner)
    label = "Requested by Olu (via assistant)"
    assert label in sign_in(scenario.ava).get(rollback.get_absolute_url()).text
    assert label in Notification.objects.get(person=scenario.ava).text
    assert label in _iter_approval_facts([rollback.approval_request], is_open=True)
    api_response = make_api_client(scenario.ava).get(f"/api/v1/rollbacks/{rollback.pk}").json()
    assert _format_requester(api_response) == f"{owner.email} (via assistant)"
    assert Event.objects.get(kind="rollback.proposed").details["via_assistant"]
    assert not Event.objects.filter(details__via_assistant=True).exclude(visibility="internal").exists()


def test_sole_approver_cannot_act_alone_through_a_colleagues_assistant(scenario, assistant):
    scenario.publish(ONLY_HOSTING.replace("founder, client-success-lead", "founder"))
    rollback = propose(assistant)  # as if a note by Ava had told Rae's assistant to
    with raises_code("forbidden"):
        vote(rollback, scenario.ava)
    assert "must confirm" in Notification.objects.get(person=scenario.rae).text
    assert "Waiting for Rae to confirm" in sign_in(scenario.ava).get(rollback.get_absolute_url()).text
    browser = sign_in(scenario.rae)
    assert "Your confirmation is needed" in browser.get(rollback.get_absolute_url()).text
    browser.post(reverse("approvals:confirm_request", args=[rollback.approval_request_id]))
    vote(rollback, scenario.ava)
    assert rollback.state == "queued"


def test_write_token_cannot_confirm_directly_or_by_replanning(scenario, assistant):
    def post(client, path, **body):
        return client.post(f"/api/v1/{path}", body, content_type="application/json").json()

    scenario.publish(ONLY_HOSTING.replace("founder, client-success-lead", "founder"))
    rollback = propose(assistant)
    writer = make_api_client(scenario.rae, "read", "write")
    replanned = post(writer, f"rollbacks/{rollback.pk}/plans")
    assert replanned["approvals"]["needs_confirmation"]
    path = f"approvals/{replanned['approvals']['id']}/confirmation"
    assert post(writer, path)["code"] == "scope_missing"
    assert not post(make_api_client(scenario.rae, "write", "approve"), path)["needs_confirmation"]


def test_declared_severity_selects_approvers_only_once_confirmed(calm_scenario, assistant):
    calm_scenario.publish(NO_APPROVAL_PLAYBOOK)
    create_severity_rules(calm_scenario)
    assistant.call("declare_incident", service="portal", title="Typo", severity="P3")
    rollback = propose(assistant, incident="INC-2", playbook="alone")
    assert rollback.approval_request.slots.count() == 2
    assert withdraw_outdated() == 0

    browser = sign_in(calm_scenario.rae)
    assert "data-needs-confirmation" in browser.get(rollback.incident.get_absolute_url()).text
    browser.post(reverse("incidents:update_severity", args=[rollback.incident_id]), {"severity": "P3"})
    assert withdraw_outdated() == 1
    assert assistant.call("get_rollback", rollback="RB-1")["approvals"]["state"] == "void"
    browser.post(reverse("rollbacks:create_plan", args=[rollback.pk]))
    approval_request = Rollback.objects.get().approval_request
    assert approval_request.slots.count() == 1
    assert approval_request.needs_confirmation


def test_plan_uses_the_declared_text_only_once_confirmed(calm_scenario, assistant):
    def plan_as_person():
        incident = declaration.select_incident([calm_scenario.environment], by=calm_scenario.rae)
        _, draft = proposals.prepare(
            incident, by=calm_scenario.rae, revision=revision, target=calm_scenario.good, inputs={}
        )
        return draft.canonical.decode()

    announcement = "{name: Announce, human: 'Post {incident.title} and {incident.summary}.'}"
    revision = calm_scenario.publish(NO_APPROVAL_PLAYBOOK.replace(ROLLBACK_STEP, announcement))
    assistant.call("declare_incident", service="portal", title="Injected title", summary="Injected summary")
    assert "Injected" not in plan_as_person()
    incident = Incident.objects.get(via_assistant=True)
    incidents.change_severity(incident, by=calm_scenario.rae, severity=incident.severity)
    assert "Post Injected title and Injected summary." in plan_as_person()


def test_providers_do_not_receive_an_unconfirmed_title(calm_scenario, assistant):
    calm_scenario.publish(ONLY_HOSTING)
    assistant.call("declare_incident", service="portal", title="Injected title")
    rollback = propose(assistant, incident="INC-2")
    planned_step = approved_plan.load_planned_steps(rollback)[1]
    context = approved_plan.build_attempt_context(rollback, planned_step, "", "apply", "1", earlier_attempts=[])
    assert context.reason == "INC-2, RB-1 step 1"


def test_repeat_is_new_only_after_rejection(scenario, assistant):
    scenario.publish(ONLY_HOSTING)
    vote(propose(assistant), scenario.ava, "reject")
    rollback = propose(assistant)
    assert rollback.number == 2
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    assert propose(assistant) == rollback
    assert propose(assistant, target="v2.30.4") == rollback
    assert assistant.get_error("propose_rollback", **PROPOSAL, target="v2.31.0")["code"] == "taken_back"


def test_proposal_neither_blocks_nor_replaces_a_persons(scenario, assistant):
    scenario.publish(ONLY_HOSTING)
    assistant_run = propose(assistant)
    step = diagnose(scenario.environment).report.next_step
    assert step is None or step.run_id is None
    assert scenario.approve(scenario.propose()).state == "queued"
    commands.cancel(assistant_run, by=scenario.rae, reason="Not needed")
    assert assistant.get_error("propose_rollback", **PROPOSAL)["code"] == "rollback_open"


def test_proposal_neither_uses_nor_blocks_a_pre_approval(calm_scenario, assistant, watch):
    pre_approve(calm_scenario, watch)
    assistant.call("declare_incident", service="portal", title="Roll back now", severity="P0")
    assistant_run = propose(assistant, incident="INC-2")
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get(state="queued").incident != assistant_run.incident


def test_proposal_cannot_use_a_milder_incident_or_widen_one(scenario, assistant):
    environment = scenario.environment
    scenario.publish(NO_APPROVAL_PLAYBOOK)
    create_severity_rules(scenario)
    incidents.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Typo",
        severity="P3",
        service=environment.service,
        environment=environment,
    )
    create_twin_environment(scenario, get_production_connection(scenario))
    assert assistant.get_error("propose_rollback", **PROPOSAL, environment="twin")["code"] == "not_affected"
    assert not Rollback.objects.exists()
    assert propose(assistant, incident="INC-2", playbook="alone").approval_request.slots.count() == 2


def test_each_affected_environment_gets_its_own_proposal(fleet):
    add_environments(fleet.incident, [fleet.eu, fleet.us], by=fleet.rae)
    assistant = Assistant(fleet.rae)
    arguments = {"incident": "INC-1", "playbook": fleet.revision.playbook.slug, "service": "api"}
    assert "eu, us" in assistant.get_error("propose_rollback", **arguments)["message"]
    for environment in (fleet.eu, fleet.us, fleet.eu):
        assert propose(assistant, environment=environment.name, **arguments).environment == environment
    assert Rollback.objects.count() == 2
