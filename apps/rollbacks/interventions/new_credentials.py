"""Lets an approver accept credentials that were replaced after planning, so that the run can continue."""

from __future__ import annotations

from collections.abc import Iterable

from apps.accounts.models import Person
from apps.approvals.break_glass.bypass import act_without_request
from apps.approvals.break_glass.rule import may_use
from apps.approvals.models import ApprovalRequest
from apps.providers.connections import get_withheld_reason
from apps.rollbacks import events, step_requests
from apps.rollbacks.emergency import describe_run
from apps.rollbacks.interventions.results import reset_for_retry, resume_run
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.replaced_credentials import CredentialReplacement, find_replacement
from apps.rollbacks.states import RollbackState, StepState
from apps.rollbacks.transitions import record_run_event

CREDENTIALS_KIND = "rollback.credentials"
DEFAULT_REASON = "New credentials confirmed."


def accept(
    rollback: Rollback,
    position: int,
    *,
    by: Person,
    reason: str,
    open_requests: Iterable[ApprovalRequest],
    in_browser: bool,
) -> Step | None:
    """Let the run use credentials that were replaced after its plan was approved. Raises `ForbiddenError`.

    Return the step at `position` if this resumes it, which also withdraws its `open_requests` for approval.
    """
    rollback = lock(rollback)
    if rollback.state != RollbackState.NEEDS_OPERATOR:
        return None
    replacement = find_replacement(rollback, position)
    if replacement is None:  # there are no new credentials to accept
        return None
    if in_browser and needs_break_glass(by, rollback, position, replacement):
        act_without_request(
            describe_run(rollback, by, position),
            by=by,
            reason=reason,
            kind=CREDENTIALS_KIND,
            subject=rollback.steps.get(position=position),
            title=f"Continue {rollback.reference} with new credentials for “{replacement.connection.name}”",
            url=rollback.get_absolute_url(),
        )
    else:
        replacement.may_accept(by, rollback).raise_if_denied()

    # Check this first, because once the credentials are accepted, they no longer count as what stopped the step.
    should_resume = is_only_blocker(rollback, position)
    rollback.accepted_versions = {
        **rollback.accepted_versions,
        str(replacement.connection.pk): replacement.connection.version,
    }
    rollback.save(update_fields=["accepted_versions"])
    record_run_event(
        events.CREDENTIALS_ACCEPTED,
        rollback,
        by=by,
        position=position,
        name=replacement.connection.name,
        version=replacement.connection.version,
        reason=reason.strip() or DEFAULT_REASON,
    )
    if not should_resume:  # the step also needs an operator for another reason
        return None
    return _resume_step(rollback, position, by, open_requests)


def needs_break_glass(person: Person, rollback: Rollback, position: int, replacement: CredentialReplacement) -> bool:
    """Return whether the person can accept the new credentials, but only with break-glass."""
    if replacement.may_accept(person, rollback) or get_withheld_reason(replacement.connection):
        return False
    return bool(may_use(person, describe_run(rollback, person, position)))


def is_only_blocker(rollback: Rollback, position: int) -> bool:
    """Return True if the step stopped only because its credentials were replaced, and not after a failed request."""
    step = rollback.steps.filter(position=position).first()
    if step is None or rollback.state != RollbackState.NEEDS_OPERATOR or step.state != StepState.UNKNOWN:
        return False  # replaced credentials leave a step in the state UNKNOWN, waiting for an operator
    return find_replacement(rollback, position) is not None and not _has_unreviewed_attempts(step)


def _resume_step(rollback: Rollback, position: int, by: Person, open_requests: Iterable[ApprovalRequest]) -> Step:
    step = Step.objects.get(rollback=rollback, position=position)
    reset_for_retry(step)
    step_requests.withdraw(open_requests, by=by, reason=f"step {position} resumed with the new credentials")
    resume_run(rollback)
    return step


def _has_unreviewed_attempts(step: Step) -> bool:
    """Return True if the step has made an attempt since an operator last reviewed and retried it."""
    if step.reviewed_attempts is None:  # never retried, or retried by an older portal version that stored one number
        return step.attempts.filter(number__gt=step.last_reviewed_attempt).exists()
    for attempt in step.attempts.all():
        # Attempts are numbered separately for applying and undoing, and for each item, such as a feature flag.
        sequence_key = f"{attempt.kind}:{attempt.part}"
        last_reviewed_number = step.reviewed_attempts.get(sequence_key, 0)
        if attempt.number > last_reviewed_number:
            return True
    return False
