"""Offers the manual procedure for an action that its provider denied during the run."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.rollbacks import causes, permissions
from apps.rollbacks.engine import manual_actions
from apps.rollbacks.engine.attempts import ApprovalExpiredError, FrozenError
from apps.rollbacks.engine.release_freezes import is_step_frozen
from apps.rollbacks.interventions.options import needs_decision
from apps.rollbacks.interventions.requests import retry_may_duplicate
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import CredentialsReplacedError, load_planned_steps
from apps.rollbacks.planning.manual_instructions import build_action_instructions
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import STUCK_STEP_STATES, StepKind


def get_manual_fallback(rollback: Rollback, step: Step, person: Person) -> str:
    """Return the instructions in Markdown, or "" unless the person could also have the portal retry the step now."""
    is_denied = step.cause and causes.is_fixable(step.cause) and step.cause["phase"] in ("baseline", "request")
    if not is_denied or step.kind != StepKind.ACTION or step.state not in STUCK_STEP_STATES or step.applied_at:
        return ""
    if rollback.compensating or not needs_decision(rollback, step) or not permissions.may_operate(person, rollback):
        return ""
    planned_step = load_planned_steps(rollback)[step.position]
    if retry_may_duplicate(rollback, step) or is_step_frozen(rollback, load_plan(rollback), planned_step.spec):
        return ""
    try:
        manual_actions.require_startable(rollback, planned_step)
    except FrozenError, ApprovalExpiredError:
        return ""
    try:
        access = planned_step.get_approved_access(rollback)
    except Connection.DoesNotExist, CredentialsReplacedError, DecryptionError, EncryptionKeysError:
        return ""  # the settings that the approvers saw are no longer available
    return build_action_instructions(planned_step, access).markdown
