"""Stops a run before it acts or runs a check with credentials that are withheld or have not been approved."""

from __future__ import annotations

from apps.deployments.models import NOTIFICATION_ROLES
from apps.playbooks.definition import OnFailure
from apps.providers.connections import CredentialsWithheldError
from apps.rollbacks.engine.decisions import AskOperator, Decision, Fail, Send, Undo, Verify, VerifyUndo
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.planning.approved_plan import CredentialsReplacedError
from apps.rollbacks.planning.production_reach import GENERIC_HTTP_PROVIDER
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.states import StepKind


def guard_decision(leased_run: LeasedRun, decision: Decision) -> Decision:
    """Return the engine's next decision unchanged, or one that stops the step if its credentials cannot be used."""
    if not isinstance(decision, Send | Undo | Verify | VerifyUndo):
        return decision
    planned_step = leased_run.planned_steps[decision.position]
    if "connection" not in planned_step.spec:
        return decision
    try:
        next_decision = _guard_replaced_credentials(leased_run, decision)
        leased_run.get_access(planned_step)  # only to check that the credentials can be loaded
    except CredentialsWithheldError as error:  # the connection no longer points where it did when they were entered
        # An optional step that has sent nothing can simply fail, so that the run continues without an operator.
        has_sent = any(attempt.position == decision.position for attempt in leased_run.attempts)
        if planned_step.spec["on_failure"] == OnFailure.CONTINUE and not has_sent:
            return Fail(decision.position, str(error))
        return AskOperator(decision.position, str(error))
    return next_decision


def _guard_replaced_credentials(leased_run: LeasedRun, decision: Decision) -> Decision:
    """Return the decision, or `AskOperator` if it would use credentials that were replaced after planning."""
    if not isinstance(decision, Send | Undo | Verify):
        return decision
    planned_step = leased_run.planned_steps[decision.position]
    spec = planned_step.spec
    # Notifications may use the new credentials. Generic HTTP does not qualify, because it can send any request.
    is_notification_only = spec["role"] in NOTIFICATION_ROLES and spec["provider"] != GENERIC_HTTP_PROVIDER
    if is_notification_only:
        return decision
    # For a check step, `Verify` runs the step itself. Otherwise it only polls for the result of an earlier request.
    only_polls_result = isinstance(decision, Verify) and planned_step.kind != StepKind.CHECK
    if only_polls_result:
        return decision
    try:
        leased_run.require_approved_access(planned_step)  # passes if this worker still holds the approved credentials
    except CredentialsReplacedError as error:
        replacement = find_replacement(leased_run.rollback, decision.position)
        if replacement:  # its message says who replaced the credentials
            return AskOperator(decision.position, replacement.operator_message)
        connection_name = str(error)
        reason = f"The credentials for “{connection_name}” were replaced. No request was sent with the new credentials."
        return AskOperator(decision.position, reason)
    return decision
