"""A coordinated rollback's approvals, failures and steps. What several members have in common is listed once."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from django.db.models import prefetch_related_objects

from apps.approvals.models import ApprovalRequest
from apps.approvals.views import CARD_PREFETCHES, build_card
from apps.rollbacks.groups.views.progress import MemberProgress
from apps.rollbacks.planning import formatting
from apps.rollbacks.planning.next_actions import list_next_action_notes
from apps.rollbacks.presenters import SharedItem, group_by_value


def list_approval_sections(members: Sequence[MemberProgress]) -> list[SharedItem[Mapping[str, Any]]]:
    """Return the approval cards of a multi-environment rollback. Members with the same rule and votes share one."""
    requests = [member.rollback.approval_request for member in members]
    prefetch_related_objects(requests, *CARD_PREFETCHES, "confirmed_by")
    shared_requests = group_by_value(members, lambda member: [member.rollback.approval_request], key=_get_approval_key)
    return [
        SharedItem(build_card(section.value), section.members, section.applies_to_all) for section in shared_requests
    ]


def list_failures(stopped: Sequence[MemberProgress]) -> list[SharedItem[MemberProgress]]:
    """Group stopped rollbacks by their state and failure message. Each item's value is one example from its group."""

    def get_failure_key(member: MemberProgress) -> Hashable:
        lines = member.failure.lines if member.failure else [member.rollback.reason]
        return (member.rollback.state, *lines)

    failures = group_by_value(stopped, list_values=lambda member: [member], key=get_failure_key)
    # `applies_to_all` is set if all of `stopped` share a failure, but other environments may not have stopped.
    return [SharedItem(failure.value, failure.members, applies_to_all=False) for failure in failures]


def _get_approval_key(approval_request: ApprovalRequest) -> Hashable:
    """Return a key that is equal for requests with the same state, required approvers and decisions."""
    return (
        approval_request.state,
        approval_request.confirmed_by_id,
        tuple(tuple(slot.roles) for slot in approval_request.slots.all()),
        frozenset((vote.person_id, vote.role, vote.decision) for vote in approval_request.votes.all()),
    )


def build_plan_context(member: MemberProgress, role_labels: Mapping[str, str]) -> dict[str, object]:
    """Return the display context of one environment's rollback plan."""
    run = member.rollback
    plan = member.plan
    rows = [formatting.build_plan_row(spec, role_labels) for spec in plan["steps"]]
    # Replace the target's environment-specific reference with its version, so that equivalent plans compare equal.
    for row in rows:
        words = row["detail"].split(" ")
        display_words = [run.target.version if word == run.target.reference else word for word in words]
        row["detail"] = " ".join(display_words)
    return {
        "playbook": f"{run.revision.playbook.name}, revision {run.revision.number}",
        "rows": rows,
        "stages": formatting.build_stage_rows(plan),
        "left_out": plan.get("left_out", []),  # omitted steps
        "next_action_notes": list_next_action_notes(plan["steps"]),
        "stays": plan["stays"],  # what the plan does not revert
        "exit_options": formatting.list_exit_options(plan),
    }
