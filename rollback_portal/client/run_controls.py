"""The `pause` and `resume` subcommands."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace

from rollback_portal.client import groups, lookup
from rollback_portal.client.api_client import PortalClient
from rollback_portal.client.resources import Rollback, RollbackGroup
from rollback_portal.distribution import format_command


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("rollback", metavar="RB-7 or CR-3", help="rollback reference")
    parser.add_argument("--reason", default="No reason given", help="reason to record in the audit log")


def pause(portal: PortalClient, args: Namespace) -> Rollback | RollbackGroup:
    return _post_action(portal, args, "pause")


def resume(portal: PortalClient, args: Namespace) -> Rollback | RollbackGroup:
    return _post_action(portal, args, "resume")


def _post_action(portal: PortalClient, args: Namespace, action: str) -> Rollback | RollbackGroup:
    run = lookup.resolve_rollback(portal, args.rollback)
    path = "/rollback-groups" if groups.is_group(run) else "/rollbacks"
    result: Rollback | RollbackGroup = portal.post(f"{path}/{run['id']}/{action}", {"reason": args.reason})
    return result


def format_pause(run: Rollback | RollbackGroup) -> str:
    reference = run["reference"]
    lines = [f"Pause requested: {reference} starts no further step. A request in flight is allowed to finish."]
    if not groups.is_group(run) and run.get("group"):
        lines.append("This applies to all environments of its coordinated rollback.")
    return "\n".join([*lines, f"Next: {format_command(f'portal resume {reference}')}."])


def format_resumption(run: Rollback | RollbackGroup) -> str:
    if run["pause_requested"] or run["state"] == "paused":
        status = "is still paused. After a long wait, one more user must approve before it resumes"
    elif run["state"] == "needs_operator":
        status = "is no longer paused, but still needs action"
    elif run["state"] in {"cancelling", "cancelled"}:
        status = "cannot continue, and is being cancelled"
    else:
        status = "was resumed"
    return f"{run['reference']} {status}.\n{run['html_url']}"
