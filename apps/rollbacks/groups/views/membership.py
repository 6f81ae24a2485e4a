"""What a member's own pages say about its group, and the controls that they share with the group page."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import prefetch_related_objects
from django.urls import reverse

from apps.accounts.models import Person
from apps.deployments.models import FreezeSwitch
from apps.rollbacks.groups import coordinator, permissions
from apps.rollbacks.models import GroupStatus, Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.planning.title import get_run_noun
from apps.rollbacks.states import FINAL_STATES, RollbackState


@dataclass(frozen=True)
class Membership:
    """A run's place in its group. It names no other environment, because the run's viewers may not see them."""

    status: GroupStatus
    stage: int
    wait_reason: str
    is_sibling_frozen: bool


def find_membership(rollback: Rollback) -> Membership | None:
    """Return the run's stage and status within a multi-environment rollback, or None if it is not part of one."""
    if rollback.group_id is None:
        return None
    status = coordinator.load_status(rollback.group_id)
    sibling_environment_ids = [member.environment_id for member in status.members if member != rollback]
    # Siblings are the group's other environments. A freeze blocks rollbacks in one.
    frozen_siblings = FreezeSwitch.objects.filter(environment__in=sibling_environment_ids, frozen=True)
    is_sibling_frozen = rollback.state not in FINAL_STATES and frozen_siblings.exists()
    return Membership(status, rollback.group_stage, _describe_wait(rollback, status), is_sibling_frozen)


def get_controls(person: Person, status: GroupStatus) -> dict[str, object]:
    """Return whether the person may pause, resume or cancel the group now, with a reason if not.

    The `may_*` checks test the person's permissions, and the `can_*` checks test the group's state.
    """
    may_control = permissions.may_control(person, status)
    is_in_progress = status.group.approved_at is not None and status.group.finished_at is None
    return {
        "pause": bool(permissions.may_pause(person, status) and permissions.can_pause(status)),
        "resume": bool(may_control and permissions.can_resume(status)),
        "cancel": bool(may_control and permissions.can_cancel(status)),
        "denial_reason": may_control.reason if is_in_progress else "",
    }


def build_cancel_dialog(status: GroupStatus) -> dict[str, object]:
    """Return the context of `rollbacks/_cancel.html` for cancelling a rollback in all of its environments.

    `lead` is the dialog's opening paragraph, and `keep` labels the button that dismisses it.
    """
    group = status.group
    total = len(status.members)
    dialog = {"url": reverse("rollbacks:cancel_group", args=[group.pk]), "points": []}
    if group.approved_at is None:
        lead = "No requests have been sent, so nothing will change."
        title = f"Withdraw {group.reference} for all {total} environments?"
        return {**dialog, "title": title, "lead": lead, "keep": "Keep request", "is_withdrawal": True}

    prefetch_related_objects(list(status.members), "plan", "organisation")
    succeeded = [member for member in status.members if member.state == RollbackState.SUCCEEDED]
    outcomes = {
        "Finished, and not undone": len(succeeded),
        "Started, and stopping after any request in flight": len(status.started),
        "Not started, and staying unchanged": len(status.waiting),
    }
    counts = " ".join(f"{label}: {count}." for label, count in outcomes.items() if count)
    return {
        **dialog,
        "noun": get_run_noun(*map(get_planned_effects, status.members)),
        "title": f"Cancel {group.reference} in all {total} environments?",
        "lead": f"No new requests will be sent, and nothing is undone. {counts}",
        "keep": "Keep running",
    }


def _describe_wait(rollback: Rollback, status: GroupStatus) -> str:
    """Return why an approved member's stage has not started, or ""."""
    group = status.group
    if group.approved_at is None or rollback not in status.waiting:
        return ""
    if group.pause_requested:
        return f"Waiting for {group.reference} to be resumed."
    if not group.current_stage:  # no stage has started yet
        return f"Waiting until every environment of {group.reference} is available."
    if status.is_blocked:
        return f"Waiting for an operator, because stage {group.current_stage} has not succeeded."
    return f"Waiting until stage {rollback.group_stage - 1} is verified."
