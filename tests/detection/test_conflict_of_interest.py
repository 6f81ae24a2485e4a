"""Separation of duties: at least one approver of an automatic proposal must not have caused it."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.test import Client

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.voters.involvement import TAKEOVER_ADVICE
from apps.core.clock import database_now
from apps.core.exceptions import ForbiddenError
from apps.deployments.services import lifecycle as deployments
from apps.detection.alarms import user_reports
from apps.detection.models import Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import TriggerState
from apps.detection.pre_approvals import conflict_of_interest
from apps.detection.pre_approvals.status import load_status
from apps.people.access import tokens
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.definition.guidance import Trigger
from apps.providers.connections import credentials
from apps.providers.connections import lifecycle as connections
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.support.clients import make_api_client, sign_in

SINGLE_APPROVER_PLAYBOOK = WATCHED_PLAYBOOK.replace("all_of: [founder, client-success-lead]", "any_of: [founder]")


def report_and_get_rollback(scenario: Any, watch: Watch, by: Any) -> Rollback:
    """File two reports as one person and return the proposed rollback."""
    for _ in range(2):
        user_reports.create_report(scenario.environment, by=by, critical=True)
    poll_watch_now(watch)
    return Rollback.objects.get()


def approve(rollback: Rollback, person: Any) -> None:
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=person)


def test_reporter_cannot_be_sole_approver(calm_scenario: Any) -> None:
    watch = watches.start(
        calm_scenario.publish(SINGLE_APPROVER_PLAYBOOK).playbook,
        calm_scenario.environment,
        by=calm_scenario.rae,
        severity="P1",
    )
    rollback = report_and_get_rollback(calm_scenario, watch, calm_scenario.ava)
    reason = f"You filed a user report, so another user must approve. {TAKEOVER_ADVICE}"
    assert reason in sign_in(calm_scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    path, body = f"/api/v1/rollbacks/{rollback.pk}/approvals", {"decision": "approve", "plan_hash": rollback.plan_hash}
    response = make_api_client(calm_scenario.ava).post(path, body, content_type="application/json")
    assert (response.status_code, response.json()["detail"]) == (403, reason)
    assert list_awaiting_vote(calm_scenario.ava) == []
    # The database enforces the same rule.
    with pytest.raises(DatabaseError, match="a user who was not involved"), transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(state="granted")
    with pytest.raises(DatabaseError, match="involved in an approval request cannot be changed"), transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(involved_ids=[])

    # An uninvolved founder can approve.
    other = PersonFactory(organisation=calm_scenario.organisation, name="Otto", roles=["founder"])
    page = sign_in(other).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Ava filed a user report and Rae enabled automatic proposals. Another user must also approve" in page
    approve(rollback, other)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_reporter_can_approve_after_another_person_replans(calm_scenario: Any) -> None:
    watch = watches.start(
        calm_scenario.publish(SINGLE_APPROVER_PLAYBOOK).playbook,
        calm_scenario.environment,
        by=calm_scenario.rae,
        severity="P1",
    )
    rollback = report_and_get_rollback(calm_scenario, watch, calm_scenario.ava)
    approve(proposals.replan(rollback, *proposals.prepare_replan(rollback, by=calm_scenario.rae)), calm_scenario.ava)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_one_of_two_approvers_may_be_reporter(calm_scenario: Any, watch: Watch) -> None:
    rollback = report_and_get_rollback(calm_scenario, watch, calm_scenario.ava)
    approve(rollback, calm_scenario.ava)
    approve(rollback, calm_scenario.cleo)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_approvers_cannot_all_be_reporters(calm_scenario: Any, watch: Watch) -> None:
    user_reports.create_report(calm_scenario.environment, by=calm_scenario.cleo, critical=True)
    rollback = report_and_get_rollback(calm_scenario, watch, calm_scenario.ava)
    approve(rollback, calm_scenario.cleo)
    with pytest.raises(ForbiddenError, match="You filed a user report"):
        approve(rollback, calm_scenario.ava)


def test_changing_signal_source_or_publishing_alone_counts_as_involvement(calm_scenario: Any, watch: Watch) -> None:
    admin = PersonFactory(organisation=calm_scenario.organisation, name="Ada", roles=["admin", "founder"])
    draft = playbooks.create_draft(
        calm_scenario.organisation, by=admin, content=WATCHED_PLAYBOOK.replace("Only hosting", "Only the hosting")
    )
    playbooks.publish(draft, by=admin, comment="Shorter")
    trigger_state = TriggerState("It fails", database_now())

    def find_causes(trigger: Trigger) -> dict[str, str]:
        """Map the ID of each person involved in causing the trigger to the reason."""
        current_watch = Watch.objects.select_related("playbook__published", "environment").get(pk=watch.pk)
        return conflict_of_interest.find_involved_people(current_watch, trigger, trigger_state)

    probe_trigger = Trigger(signal="health_check_failures", above=2)
    assert find_causes(probe_trigger) == {
        str(admin.pk): "published the playbook without review",
        str(calm_scenario.rae.pk): "enabled automatic proposals",
    }

    # Ava changes the probed URL and Cleo a connection. Each is involved only in triggers that read that source.
    ava, cleo = (PersonFactory(organisation=calm_scenario.organisation, roles=["admin"]) for _ in range(2))
    deployments.change_environment(
        calm_scenario.environment, by=ava, public_url=f"{calm_scenario.environment.public_url}/nowhere"
    )
    source = calm_scenario.environment.connections.get(role="flags").connection
    connections.replace_credentials(source, by=cleo, credentials=credentials.load_config(source).credentials)
    connection_trigger = replace(probe_trigger, use="flags.errors")
    changed_source = "changed the monitored environment or connection"
    assert find_causes(probe_trigger)[str(ava.pk)] == changed_source
    assert str(cleo.pk) not in find_causes(probe_trigger)
    assert find_causes(connection_trigger)[str(cleo.pk)] == changed_source
    assert str(ava.pk) not in find_causes(Trigger(signal="user_reports", above=2))


def test_service_token_reports_are_attributed_to_token_creator(calm_scenario: Any, watch: Watch) -> None:
    admin = PersonFactory(organisation=calm_scenario.organisation, name="Ada", roles=["admin"])
    _, secret = tokens.create_token(
        calm_scenario.organisation, by=admin, person=None, name="Help desk", scopes=["write"]
    )
    help_desk_client = Client(headers={"Authorization": f"Bearer {secret}"})
    payload = {"service": "portal", "environment": calm_scenario.environment.name, "critical": True}
    response = help_desk_client.post("/api/v1/user-reports", payload, content_type="application/json")
    assert response.status_code == 201, response.json()
    trigger_state = TriggerState("", database_now() - timedelta(seconds=1))
    causes_by_person = conflict_of_interest.find_involved_people(
        watch, Trigger(signal="critical_reports", above=1), trigger_state
    )
    assert causes_by_person[str(admin.pk)] == "filed a user report"


def test_pre_approval_does_not_apply_if_all_approvers_are_involved(calm_scenario: Any, watch: Watch) -> None:
    pre_approve(calm_scenario, watch)
    user_reports.create_report(calm_scenario.environment, by=calm_scenario.cleo, critical=True)
    rollback = report_and_get_rollback(calm_scenario, watch, calm_scenario.ava)
    assert rollback.state == "awaiting_approval"
    event_text = " ".join(rollback.incident.events.values_list("text", flat=True))
    assert "All users who gave the pre-approval were involved" in event_text
    assert load_status(watch).allows_proposal, "the pre-approval remains valid for later incidents"
