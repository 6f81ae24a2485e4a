"""Pre-approvals cover exactly what was approved, and revoking one takes effect immediately."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.utils import timezone

from apps.accounts.models import RoleAssignment
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.pre_approvals import grant_from_pre_approval
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.freezes import start_freeze
from apps.deployments.services.description import change_service
from apps.deployments.services.lifecycle import change_environment
from apps.detection import pre_approvals
from apps.detection.models import Proposal, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.watch_polling import poll_watch
from apps.detection.pre_approvals.status import load_status
from apps.detection.response.responder import Responder
from apps.incidents import lifecycle
from apps.postmortems.approvals import add_approvals
from apps.postmortems.history import IncidentHistory
from apps.rollbacks import proposals
from apps.rollbacks.api.log import get_log_queryset, iter_log_rows
from apps.rollbacks.models import Rollback
from apps.status_pages.models import Update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.pre_approvals import create_proposal, declare_incident
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory
from tests.racing import race_pool
from tests.rollbacks.support.risks import declare_risk
from tests.rollbacks.support.shared_setup import shared_setup


@pytest.fixture
@shared_setup
def active_pre_approval(calm_scenario: Any, watch: Watch) -> Any:
    return pre_approve(calm_scenario, watch)


def test_database_blocks_start_without_valid_pre_approval(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any
) -> None:
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)

    def get_denial_reason(change: Callable[[], Any]) -> str:
        """Apply `change`, return why the rollback cannot start, then undo the change."""
        with transaction.atomic():
            change()
            try:
                pre_approvals.grant_start(Rollback.objects.get(), active_pre_approval)
                reason = ""
            except ApplicationError as error:
                reason = error.message
            transaction.set_rollback(True)
        return reason

    freeze = {"stops": "rollbacks", "scope": "organisation", "reason": "Stop"}
    cleos_roles = RoleAssignment.objects.filter(person=calm_scenario.cleo)
    assert (
        get_denial_reason(lambda: pre_approvals.end(active_pre_approval, by=calm_scenario.ava, reason="enough"))
        == "The pre-approval has expired or been revoked."
    )
    assert (
        get_denial_reason(lambda: start_freeze(calm_scenario.organisation, by=calm_scenario.rae, **freeze))
        == "Rollbacks are frozen in this environment."
    )
    assert "is no longer an eligible approver" in get_denial_reason(cleos_roles.delete)
    # Without any of those changes, it starts.
    pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)
    proposal.rollback.refresh_from_db()
    assert proposal.rollback.state == "queued"


@pytest.mark.parametrize("is_restored_after_planning", [False, True])
def test_pre_approval_does_not_cover_another_connection(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any, is_restored_after_planning: bool
) -> None:
    environment = calm_scenario.environment
    hosting = environment.connections.get(role="hosting").connection
    other_hosting = ConnectionFactory(organisation=calm_scenario.organisation, simulators=calm_scenario.outside)
    change_environment(environment, by=SYSTEM, connections={"hosting": other_hosting})
    assert not pre_approvals.covers_configuration(active_pre_approval, environment)
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)
    if is_restored_after_planning:
        change_environment(environment, by=SYSTEM, connections={"hosting": hosting})

    with pytest.raises(ApplicationError, match="a connection or the approvers changed"):
        pre_approvals.grant_start(proposal.rollback, active_pre_approval)  # skips the application's own check


@pytest.mark.parametrize("placeholder", ["service.name", "service.slug"])
def test_pre_approval_outlasts_a_rename_unless_a_step_uses_the_name(calm_scenario: Any, placeholder: str) -> None:
    step = f"  - {{name: Purge, use: cache.delete_prefix, with: {{prefix: '{{{placeholder}}}:'}}}}\n"
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK + step).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approval = pre_approve(calm_scenario, watch)
    admin = PersonFactory(organisation=calm_scenario.organisation, roles=["admin"])
    calm_scenario.environment.service = change_service(calm_scenario.environment.service, by=admin, name="other")
    proposal = create_proposal(calm_scenario, watch, pre_approval)
    warning = pre_approvals.explain_unreviewed_names(pre_approval, calm_scenario.environment)

    if placeholder == "service.name":
        assert warning
        with raises_code("steps_differ"):
            pre_approvals.grant_start(proposal.rollback, pre_approval)
    else:
        pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)
        assert (warning, Rollback.objects.get().state) == ("", "queued")


def test_stakeholders_are_notified_of_automatic_rollback(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any
) -> None:
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)
    pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)
    lifecycle.start_recovery(proposal.rollback.incident)
    consume_events()
    assert Update.objects.get(incident=proposal.rollback.incident_id).audience == "stakeholder"


def test_pre_approvers_are_named_in_the_log_and_the_postmortem(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any
) -> None:
    run = create_proposal(calm_scenario, watch, active_pre_approval).rollback
    pre_approvals.grant_start(run, active_pre_approval)
    [row] = iter_log_rows(get_log_queryset(Rollback.objects.all()))
    [entry] = add_approvals(IncidentHistory(run.incident), [])
    assert (row["approved_by"], entry.text) == (
        "Ava, Cleo",
        f"Pre-approved by Ava and Cleo: {run.approval_request.title}",
    )


def test_pre_approval_votes_do_not_count_without_proposal_row(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any
) -> None:
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)
    proposal_input, draft = proposals.prepare(
        declare_incident(calm_scenario),
        by=calm_scenario.rae,
        revision=active_pre_approval.revision,
        target=calm_scenario.good,
        inputs={},
    )
    manual_rollback = proposals.propose(proposal_input, draft)
    with pytest.raises(DatabaseError, match="No pre-approval covers this rollback"), transaction.atomic():
        grant_from_pre_approval(manual_rollback.approval_request, active_pre_approval.approval_request)
    assert {proposal.rollback.state, manual_rollback.state} == {"awaiting_approval"}


def test_pre_approval_needs_start_approvers_and_ends_with_new_revision(calm_scenario: Any, watch: Watch) -> None:
    pre_approval = pre_approvals.request_approval(watch, by=calm_scenario.rae, days=7, every_minutes=60)
    approval_request = pre_approval.approval_request
    assert [slot.roles for slot in approval_request.slots.all()] == [["founder"], ["client-success-lead"]]
    with raises_code("already_asked"):
        pre_approvals.request_approval(watch, by=calm_scenario.rae, days=7, every_minutes=60)
    with pytest.raises(ForbiddenError):
        questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=calm_scenario.rae)
    assert not load_status(watch).is_active
    for person in (calm_scenario.ava, calm_scenario.cleo):
        questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)
    assert load_status(watch).is_active
    # Publishing a new revision ends the pre-approval.
    calm_scenario.publish(WATCHED_PLAYBOOK.replace("name: Only hosting", "name: Changed"))
    assert not load_status(watch).is_active
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


def test_destructive_playbook_cannot_be_pre_approved(calm_scenario: Any) -> None:
    text = WATCHED_PLAYBOOK.replace("steps:", "losses: [Carts are empty afterwards.]\nsteps:")
    watch = watches.start(
        calm_scenario.publish(text).playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1"
    )
    with raises_code("never_by_itself"):
        pre_approvals.request_approval(watch, by=calm_scenario.rae, days=7, every_minutes=60)


def test_concurrent_revocation_blocks_start(calm_scenario: Any, watch: Watch, active_pre_approval: Any) -> None:
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)
    with race_pool(2) as pool:
        revoke_outcome, start_outcome = pool.run_overlapping(
            lambda: pre_approvals.end(active_pre_approval, by=calm_scenario.ava, reason="enough"),
            lambda: pre_approvals.grant_start(Rollback.objects.get(), active_pre_approval),
        )
    assert revoke_outcome
    assert not start_outcome
    proposal.rollback.refresh_from_db()
    assert proposal.rollback.state == "awaiting_approval"


def test_concurrent_workers_propose_and_start_once(calm_scenario: Any, watch: Watch, active_pre_approval: Any) -> None:
    file_reports(calm_scenario)
    Watch.objects.filter(pk=watch.pk).update(next_check_at=timezone.now() - timedelta(seconds=1))
    with race_pool(2) as pool:
        outcomes = pool.run_simultaneously(lambda: poll_watch(watch.pk), lambda: poll_watch(watch.pk))
        # As if the first worker's lease had expired.
        responders = [Responder(watch.environment_id) for _ in range(2)]
        assert all(pool.run_simultaneously(*(responder.act for responder in responders)))
    # poll_watch() returns True only for the worker that claimed the watch.
    assert sorted(outcome.value for outcome in outcomes) == [False, True]
    assert Proposal.objects.get().pre_approval == active_pre_approval
    assert Rollback.objects.get().state == "queued"


def test_pre_approval_does_not_accept_risks(
    calm_scenario: Any, watch: Watch, active_pre_approval: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    declare_risk(monkeypatch)
    proposal = create_proposal(calm_scenario, watch, active_pre_approval)
    with pytest.raises(ApplicationError, match="risks to accept"):
        pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)
    assert Rollback.objects.get().state == "awaiting_approval"
