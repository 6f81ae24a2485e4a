"""The `auto-rollback` subcommand: monitors a playbook in an environment and requests its pre-approval."""

from argparse import ArgumentParser, BooleanOptionalAction, Namespace
from typing import Any

from rollback_portal.client.api_client import PortalClient
from rollback_portal.client.lookup import resolve_environment
from rollback_portal.client.terminal import sanitise
from rollback_portal.distribution import format_command


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--playbook", metavar="SLUG", default="instant-rollback", help="playbook (default: %(default)s)"
    )
    parser.add_argument("--severity", metavar="P1", help="incident severity (default: unchanged, or P1)")
    parser.add_argument("--days", type=int, help="duration of the pre-approval (default: unchanged, or 7)")
    parser.add_argument("--every-minutes", type=int, help="minimum interval between starts (default: unchanged, or 60)")
    parser.add_argument(
        "--accept-unknown-migrations",
        action=BooleanOptionalAction,
        help="start even if migrations are unknown (default: unchanged, or no)",
    )


def create(portal: PortalClient, args: Namespace) -> Any:
    location = resolve_environment(portal, args.service, args.environment)._asdict()
    options = {
        "days": args.days,
        "every_minutes": args.every_minutes,
        "accepts_unknown_migrations": args.accept_unknown_migrations,
    }
    terms = {name: value for name, value in options.items() if value is not None}
    body = {**location, "playbook": args.playbook, "severity": args.severity, "pre_approval": terms}
    return portal.post("/monitors", body, keep_empty=["pre_approval"])


def format_request(monitor: dict[str, Any]) -> str:
    blocker = "" if monitor["awaits_pre_approval"] else monitor["verification_blocker"]
    causes = ([] if blocker else ["a release fails verification"]) + [row["text"] for row in monitor["triggers"]]
    note = f"A failed verification does not start it. {blocker} " if blocker else ""
    subject = f"{monitor['playbook']} in {monitor['service']} {monitor['environment']}"
    details = f"Triggers: {'; '.join(causes) or 'none'}. {note}"
    if monitor["starts_automatically"]:
        details += "It starts automatically, unless planning finds a risk such as a schema change. "
    elif monitor["start_blocker"] and monitor["pre_approval"]["state"] == "armed":
        details += f"It may not start automatically. {monitor['start_blocker']} "
    if monitor["pre_approval"]["renewal_request"]:
        return sanitise(f"Renewal requested for {subject}. {details}Approvers: {format_command('portal approve')}.")
    if monitor["pre_approval"]["state"] == "armed":
        return sanitise(f"Pre-approved {subject}. {details}It applies while you work alone with break-glass enabled.")
    return sanitise(f"Pre-approval requested for {subject}. {details}Approvers: {format_command('portal approve')}.")
