"""Lets a person take over a monitor's proposal, so that someone who was involved in it can approve.

It cancels the proposal and proposes the same rollback in that person's name, and needs the permissions for both.
"""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permissions import can_see
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.incidents.duplicates import get_survivor, raise_if_merged
from apps.incidents.impact import lock_incident
from apps.playbooks.library import get_available
from apps.releases.tracking import poll_host_now
from apps.rollbacks import permissions
from apps.rollbacks.lifecycle import cancel, lock_with_approval_request
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.proposals.proposing import PreparedProposal, prepare, propose
from apps.rollbacks.states import RollbackState

MANUAL_PROPOSAL_ADVICE = "Nothing was changed. Propose a new rollback instead."


def may_take_over(person: Person, rollback: Rollback) -> PermissionResult:
    for permission in (permissions.may_propose(person, rollback), permissions.may_operate(person, rollback)):
        if not permission:
            return permission
    if not can_see(person, rollback.incident):
        return deny(f"You do not have access to this rollback's incident. {MANUAL_PROPOSAL_ADVICE}")
    return ALLOWED


def can_take_over(rollback: Rollback) -> PermissionResult:
    if rollback.state != RollbackState.AWAITING_APPROVAL:
        return deny(f"{rollback.reference} no longer awaits approval. Nothing was changed. Reload the page.")
    if not rollback.approval_request.is_automatic or rollback.is_unattended_drill:
        return deny(f"Only an automatic proposal can be taken over. {MANUAL_PROPOSAL_ADVICE}")
    return ALLOWED


def prepare_takeover(rollback: Rollback, *, by: Person) -> PreparedProposal:
    """Plan the same playbook and target for `by`. Calls providers, so it must run outside a transaction."""
    may_take_over(by, rollback).raise_if_denied()
    _require_can_take_over(rollback)
    environment = poll_host_now(rollback.environment)
    if rollback.is_stale_in(environment):
        raise _build_error(f"The live release changed after this plan was created. {MANUAL_PROPOSAL_ADVICE}", rollback)
    if bad_target_warning := describe_new_verdict(rollback):
        raise _build_error(f"{bad_target_warning} Nothing was changed. {REPROPOSAL_ADVICE}", rollback)
    return prepare(
        get_survivor(rollback.incident),
        by=by,
        revision=rollback.revision,
        target=rollback.target,
        inputs=rollback.inputs,
        environment=environment,
    )


@transaction.atomic
def take_over(rollback: Rollback, proposal: PreparedProposal) -> Rollback:
    """Replace the monitor's proposal with the one from `prepare_takeover`, and return the new run.

    The new run waits for a person even if its rule requires no approver.
    """
    person = proposal.proposal_input.requester
    rollback = lock_with_approval_request(rollback)
    _require_can_take_over(rollback)
    raise_if_merged(lock_incident(proposal.proposal_input.incident), person)
    cancel(rollback, by=person, reason="The plan was taken over and proposed again.")
    return propose(*proposal, review_first=True)


def _require_can_take_over(rollback: Rollback) -> None:
    permission = can_take_over(rollback)
    if not permission:
        raise _build_error(permission.reason, rollback)
    # A person can propose only the published revision of a playbook that is still in use.
    if not get_available(rollback.organisation_id).filter(published=rollback.revision_id).exists():
        raise _build_error(f"The playbook changed after this plan was created. {MANUAL_PROPOSAL_ADVICE}", rollback)


def _build_error(message: str, rollback: Rollback) -> ApplicationError:
    return ApplicationError(message, code="takeover_unavailable", state=rollback.state)
