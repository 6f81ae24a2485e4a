"""Proposes the undo of a restore or a harmful rollback, and withdraws one that is no longer needed."""

from __future__ import annotations

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import RunPurpose
from apps.incidents.duplicates import get_survivor
from apps.releases.tracking import poll_host_now
from apps.rollbacks import permissions
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.flags import find_open_restoration
from apps.rollbacks.outcomes.worse import find_open_undo
from apps.rollbacks.planning.undo import explain_obsolete_undo, find_undo_target, require_undoable
from apps.rollbacks.proposals.proposing import PreparedProposal, prepare, propose
from apps.rollbacks.proposals.withdrawal import withdraw_proposal
from apps.rollbacks.states import RollbackState


def prepare_undo(run: Rollback, *, by: Person, request_reason: str = "") -> PreparedProposal:
    """Plan the return to the release that `run` replaced. Calls providers, so it must run outside a transaction."""
    permissions.may_propose(by, run).raise_if_denied()
    run.environment = poll_host_now(run.environment)
    require_undoable(run)
    target = find_undo_target(run)
    assert target is not None
    return prepare(
        get_survivor(run.incident),
        by=by,
        revision=run.revision,
        target=target,
        inputs=run.inputs,
        environment=run.environment,
        reason=f"{run.reference} made things worse." if run.made_worse else f"It undoes {run.reference}.",
        request_reason=request_reason,
        undoes_id=run.pk,
    )


@transaction.atomic
def propose_undo(run: Rollback, proposal: PreparedProposal) -> Rollback:
    """Store the undo, which waits to be approved or started. If it would duplicate one, return that instead."""
    run = lock(run)
    existing = find_open_undo(run)
    if existing and is_duplicate_undo(existing, proposal.proposal_input.requester):
        return existing
    require_undoable(run)
    return propose(*proposal, review_first=True)


@transaction.atomic
def propose_flag_restoration(run: Rollback, proposal: PreparedProposal) -> Rollback:
    """Like `propose_undo`, for a proposal from `prepare_flag_restoration`."""
    run = lock(run)
    existing = find_open_restoration(run)
    if existing and is_duplicate_undo(existing, proposal.proposal_input.requester):
        return existing
    return propose(*proposal, review_first=True)


def is_duplicate_undo(existing: Rollback, person: Person) -> bool:
    """Return whether the person should continue with `existing`. Only its requester can start it without approvers."""
    return existing.approved_at is not None or existing.requester_id == person.pk


def get_proposed_undos() -> QuerySet[Rollback]:
    return Rollback.objects.with_purpose(RunPurpose.UNDO).filter(state=RollbackState.AWAITING_APPROVAL)


@periodic_task("withdraw obsolete undos", interval_seconds=3, due=[get_proposed_undos])
def withdraw_obsolete_undos() -> int:
    """Cancel the proposed undos that can no longer be approved, and return their number."""
    return sum(process_each(get_proposed_undos(), _withdraw))


def _withdraw(undo: Rollback) -> bool:
    assert undo.undoes_id is not None
    reason = explain_obsolete_undo(Rollback.objects.get(pk=undo.undoes_id))
    return withdraw_proposal(undo, reason=reason) if reason else False
