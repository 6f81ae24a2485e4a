"""Offers to propose a run again, with the same playbook, target and inputs, after it ended without succeeding."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import urlencode

from django.urls import reverse

from apps.incidents.duplicates import get_survivor
from apps.playbooks.library import get_available
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.undo import find_safety_copy
from apps.rollbacks.states import RollbackState

REPROPOSABLE_STATES = frozenset(
    {RollbackState.FAILED, RollbackState.CANCELLED, RollbackState.REJECTED, RollbackState.EXPIRED}
)


@dataclass(frozen=True)
class Reproposal:
    """The fields of a proposal that repeats a run. `url` opens the proposal form with them filled in."""

    playbook: str
    target: str
    inputs: Mapping[str, object]
    reason: str
    url: str
    repair_schema: bool
    restore_database: bool
    skip_hooks: bool


def find_reproposal(rollback: Rollback, plan: PlanDocument) -> Reproposal | None:
    """Return the values and form URL for proposing this run again, or None if it cannot be proposed again."""
    if rollback.state not in REPROPOSABLE_STATES:
        return None
    return build_reproposal(rollback, plan)


def build_reproposal(rollback: Rollback, plan: PlanDocument) -> Reproposal | None:
    """Like `find_reproposal`, whatever the run's state."""
    # Only a roll-forward may be proposed once the incident, or the one that it was merged into, is resolved.
    if rollback.purpose.is_backward and get_survivor(rollback.incident).resolved_at:
        return None
    slug = plan["playbook"]["slug"]
    # A restore can fail before its swap while its release is live.
    is_done = bool(find_safety_copy(rollback)) if find_restore_step(plan["steps"]) else has_reached_target(rollback)
    if is_done or (rollback.outcome and rollback.outcome.is_worse):
        return None
    if not rollback.purpose.is_remedy or not get_available(rollback.organisation_id).filter(slug=slug).exists():
        return None

    target_justification = plan.get("chosen_because", "")
    # The form loads the other fields from the run named by `again`, because inputs may be too long for a URL.
    kind = rollback.revision.playbook.kind  # the form lists playbooks by their own kind
    query = {"incident": rollback.incident_id, "kind": kind, "playbook": slug, "again": rollback.pk}
    url = f"{reverse('rollbacks:new')}?{urlencode(query)}"
    return Reproposal(
        playbook=slug,
        target=str(rollback.target_id),
        inputs=rollback.inputs,
        reason=target_justification,
        url=url,
        repair_schema=plan.get("repair_schema", False),
        restore_database=plan.get("restore_database", False),
        skip_hooks=plan.get("skip_hooks", False),
    )


def get_form_values(rollback: Rollback) -> dict[str, str]:
    """Return the run's target, reason and inputs as fields of the proposal form."""
    plan = load_plan(rollback)
    return {
        "target": str(rollback.target_id),
        "reason": plan.get("chosen_because", ""),
        **({"repair_schema": "on"} if plan.get("repair_schema") else {}),
        **({"restore_database": "on"} if plan.get("restore_database") else {}),
        **({"skip_hooks": "on"} if plan.get("skip_hooks") else {}),
        **{f"input-{name}": format_input(value) for name, value in rollback.inputs.items()},
    }


def has_reached_target(rollback: Rollback) -> bool:
    """Return True if the run's target release is already in place, so that there is nothing to propose again."""
    if rollback.target_id == rollback.previous_id:  # the run was never meant to change the release
        return False
    environment = rollback.environment
    if not rollback.purpose.is_backward:
        return environment.live == rollback.target
    # A new rollback would replace the live release or, if another is still rolling out, that one. It has nothing to do
    # only if that release is the target itself.
    release_to_replace = environment.rollback_source(rollback.target)
    return release_to_replace == rollback.target


def format_input(value: object) -> str:
    """Return a stored input as it is typed in the proposal form."""
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)
