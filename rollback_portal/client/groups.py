"""Coordinated rollbacks in the `propose`, `approve` and `watch` subcommands."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Iterator
from typing import TYPE_CHECKING

from rollback_portal.client.api_client import PortalClient, UsageError
from rollback_portal.client.impact import format_effects, iter_impact_lines, iter_plan_lines
from rollback_portal.client.resources import Approvable, GroupMember, GroupStage, LiveRelease, Rollback, RollbackGroup
from rollback_portal.client.terminal import format_time, sanitise
from rollback_portal.distribution import format_command

if TYPE_CHECKING:
    from typing_extensions import TypeIs

MAX_LISTED_ROLES = 3
OUTDATED_LABEL = "outdated, update the plan in the portal or propose it again"
STATE_LABELS = {"queued": "waiting to start", "needs_operator": "action needed", "awaiting_approval": "not approved"}


def is_group(resource: Approvable) -> TypeIs[RollbackGroup]:
    return "stages" in resource


def build_stages(args: Namespace, inputs: dict[str, str]) -> list[list[dict[str, object]]]:
    """Return the request's stages. `--playbook`, `--target`, `--input` and `--reason` apply to every environment."""
    if args.service or args.environment:
        raise UsageError("Use either --stage, or --service and --environment.")
    shared = {"playbook": args.playbook, "target": args.target, "inputs": inputs, "reason": args.reason or ""}
    stages: list[list[dict[str, object]]] = []
    for stage_option in args.stage:
        members = [_parse_member(text.strip()) for text in stage_option.split(",")]
        stages.append([{**shared, **member} for member in members])
    return stages


def _parse_member(text: str) -> dict[str, str]:
    location, _, target = text.partition("=")
    service, _, environment = location.partition("/")
    if not service or not environment:
        raise UsageError(f"Invalid --stage entry “{text}”: expected SERVICE/ENVIRONMENT or SERVICE/ENVIRONMENT=TARGET.")
    member = {"service": service, "environment": environment}
    if target:
        member["target"] = target
    return member


def format_proposal(group: RollbackGroup) -> str:
    """Return the group's status and the suggested next commands."""
    reference = group["reference"]
    watch_command = format_command(f"portal watch {reference}")
    approve_command = format_command(f"portal approve {reference}")
    next_commands = f"Next: {watch_command}. Approvers: {approve_command}."
    return "\n".join([*list_status_lines(group), group["html_url"], next_commands])


def format_title(group: RollbackGroup) -> str:
    return sanitise(f"{group['reference']}  {group['title']}")


def format_roles(alternatives: str) -> str:
    """Describe the roles that may cast one vote, such as "sre|owner"."""
    roles = alternatives.split("|")
    return f"any of {len(roles)} roles" if len(roles) > MAX_LISTED_ROLES else " or ".join(roles)


def format_status(group: RollbackGroup) -> str:
    """Return who must still approve, or the state and stage once approval is over."""
    if group.get("outdated"):
        return OUTDATED_LABEL
    approvals = group["approvals"]
    state = group["state"]
    missing = [format_roles(roles) for roles in approvals["missing"]]
    if approvals["needs_confirmation"]:  # a plan that requires no votes still waits for someone to confirm it
        missing.append("confirmation of the plans that need no approval")
    if missing:
        waiting_for = " and ".join(missing)
        expiry = format_time(approvals["expires_at"])
        return sanitise(f"waiting for {waiting_for}, expires {expiry}")

    label = STATE_LABELS.get(state, state)
    is_in_progress = group["current_stage"] and not group["finished_at"]
    if is_in_progress:
        return f"{label} (stage {group['current_stage']} of {len(group['stages'])})"
    return label


def list_status_lines(group: RollbackGroup) -> list[str]:
    """Return the group's state, and each member's state with the version that its environment serves."""
    lines = [f"{format_title(group)}: {format_status(group)}"]
    for stage in group["stages"]:
        for member in stage["members"]:
            state = STATE_LABELS.get(member["state"], member["state"])
            serving = format_live_release(member["serving"])
            lines.append(f"  {_format_member(stage, member)}: {state}, serving {serving}")
    if group["hidden_members"]:
        lines.append(f"  Environments that you cannot view: {group['hidden_members']}")
    if group["reason"]:
        lines += [group["reason"], group["html_url"]]
    return [sanitise(line) for line in lines]


def iter_review_lines(portal: PortalClient, group: RollbackGroup) -> Iterator[str]:
    """Yield each member's change, steps and warnings. Details that repeat the previous member's are printed once."""
    previous_details: list[str] = []
    for stage in group["stages"]:
        for member in stage["members"]:
            serving = format_live_release(member["serving"])
            yield sanitise(f"{_format_member(stage, member)} (serving {serving})")
            run: Rollback = portal.get(f"/rollbacks/{member['id']}")
            details = [*iter_impact_lines(run), *iter_plan_lines(run)]
            if details == previous_details:
                yield "  (as above)"
            else:
                yield from (sanitise(f"  {line}") for line in details)
            previous_details = details
    if group["hidden_members"]:
        yield f"Environments that you cannot view: {group['hidden_members']}"


def _format_member(stage: GroupStage, member: GroupMember) -> str:
    location = f"{member['service']} {member['environment']}"
    effects = format_effects(member)
    change = f"{effects} on {location}" if effects else f"{location} to {member['target']['version']}"
    return f"Stage {stage['number']}  {member['reference']}  {change}"


def format_live_release(release: LiveRelease | None) -> str:
    if release is None:
        return "an unknown version"
    return release["version"] + ("" if release["is_current"] else " (not recently confirmed)")
