"""Arguments and exit codes of the remote commands, such as `rollback-portal declare`."""

from __future__ import annotations

import json
from argparse import ArgumentParser, Namespace, RawDescriptionHelpFormatter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from rollback_portal.client import (
    incidents,
    migration_options,
    monitors,
    outage_policy,
    readiness,
    releases,
    rollbacks,
    run_controls,
    smoke_tests,
    verification,
    watching,
)
from rollback_portal.client.api_client import (
    PortalClient,
    RejectedError,
    UnavailableError,
    UsageError,
    from_environment,
)
from rollback_portal.client.exit_codes import (
    EXIT_INTERRUPTED,
    EXIT_NEGATIVE,
    EXIT_OK,
    EXIT_REJECTED,
    EXIT_UNAVAILABLE,
    EXIT_USAGE,
)
from rollback_portal.client.playbooks import command as playbook_command
from rollback_portal.client.terminal import parse_time, print_message
from rollback_portal.console import replace_unencodable_output, use_utf8_output
from rollback_portal.distribution import format_command

ResultT = TypeVar("ResultT")

EXIT_CODES_HELP = """exit codes:
  0  success, the deploy gate is open, the release is verified, the environment is ready, or the rollback succeeded
  1  the deploy gate is closed, the environment is not ready, or the rollback did not succeed
  2  missing or invalid arguments, PORTAL_URL or PORTAL_TOKEN; nothing was changed
  3  the portal rejected the request
  4  the portal is unavailable
  6  the release failed verification or its smoke test, or was since rolled back, marked as bad or blamed in an incident
  7  verification was inconclusive, the smoke test gave no result, or readiness is unknown
  8  verification is pending, or the wait timed out
  9  the environment is at risk: a rollback may fail, but is not known to"""


@dataclass(frozen=True)
class Command(Generic[ResultT]):
    """A subcommand's handler and formatter. Without a formatter, the handler prints its own output."""

    description: str
    run: Callable[[PortalClient, Namespace], ResultT]
    format_result: Callable[[ResultT], str] | None = None
    get_exit_code: Callable[[ResultT], int] = lambda _: EXIT_OK


COMMANDS: dict[str, Command[Any]] = {
    "incidents": Command("List open incidents.", incidents.list_incidents, incidents.format_incidents),
    "declare": Command("Declare an incident.", incidents.declare, incidents.format_declaration),
    "page": Command("Page a user, a role or the on-call responder.", incidents.send_page, incidents.format_page),
    "resolve": Command("Resolve an incident.", incidents.resolve, incidents.format_period),
    "edit": Command("Correct an incident's title, start time or end time.", incidents.edit, incidents.format_period),
    "merge": Command("Merge a duplicate incident into another.", incidents.merge, incidents.format_merge),
    "affect": Command(
        "List or change the environments that an incident affects.", incidents.affect, incidents.format_environments
    ),
    "propose": Command("Propose a rollback for an incident.", rollbacks.propose, rollbacks.format_proposal),
    "undo": Command("Undo a restore, or a rollback that made things worse.", rollbacks.undo, rollbacks.format_proposal),
    "approve": Command(
        "Approve or reject a pending approval request.", rollbacks.approve, rollbacks.format_vote_result
    ),
    "pause": Command("Pause a running or stopped rollback.", run_controls.pause, run_controls.format_pause),
    "resume": Command("Resume a paused rollback.", run_controls.resume, run_controls.format_resumption),
    "watch": Command(
        "Follow an incident or rollback until it ends.",
        watching.watch,
        get_exit_code=lambda has_succeeded: EXIT_OK if has_succeeded else EXIT_NEGATIVE,
    ),
    "gate": Command(
        "Check whether a version can be deployed.",
        releases.check_gate,
        releases.format_verdict,
        lambda verdict: EXIT_OK if verdict["pass"] else EXIT_NEGATIVE,
    ),
    "register": Command("Register a deployment.", releases.register, releases.format_registration),
    "smoke-test": Command(
        "Run your own test against a live release, and report its result.",
        smoke_tests.run,
        smoke_tests.format_result,
        smoke_tests.get_exit_code,
    ),
    "verify": Command(
        "Show or wait for a release's verification result.",
        verification.verify,
        verification.format_result,
        verification.get_exit_code,
    ),
    "readiness": Command(
        "Show whether an environment could be rolled back now.",
        readiness.get_readiness,
        readiness.format_result,
        readiness.get_exit_code,
    ),
    "auto-rollback": Command("Request a pre-approved automatic rollback.", monitors.create, monitors.format_request),
    "playbook": Command("Pull, check, diff or push playbook files.", playbook_command.run, get_exit_code=int),
}


def main(arguments: Sequence[str]) -> int:
    """Run one subcommand and return its exit code."""
    replace_unencodable_output()
    args = _parse_arguments(arguments)
    command = COMMANDS[args.command]
    program_name = format_command(f"portal {args.command}")
    if args.json:
        use_utf8_output()
    try:
        result = command.run(from_environment(), args)
        if command.format_result:  # otherwise the command prints its own output
            if args.json:
                print(json.dumps(result, ensure_ascii=False, indent=2))
            else:
                print(command.format_result(result))
        return command.get_exit_code(result)
    except UsageError as usage_error:
        print_message(f"{program_name}: {usage_error}")
        return EXIT_USAGE
    except RejectedError as rejection:
        if args.json:
            print(json.dumps(rejection.problem, ensure_ascii=False, indent=2))
        print_message(f"{program_name}: {rejection}")
        return EXIT_REJECTED
    except UnavailableError as unavailable_error:
        print_message(f"{program_name}: {unavailable_error}")
        if outage_policy.should_continue(args, unavailable_error):
            outage_policy.print_warning(args)
            return EXIT_OK
        return EXIT_UNAVAILABLE
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED


def _parse_arguments(arguments: Sequence[str]) -> Namespace:
    test_command: Sequence[str] = ()
    # Some versions of argparse would remove the command's own `--`, as in `npm test -- smoke`.
    if "--" in arguments and arguments[0] == "smoke-test":
        separator = arguments.index("--")
        arguments, test_command = arguments[:separator], arguments[separator + 1 :]
    return _build_parser().parse_args(arguments, Namespace(test_command=test_command))


def _build_parser() -> ArgumentParser:
    parser = ArgumentParser(
        format_command("portal"), epilog=EXIT_CODES_HELP, formatter_class=RawDescriptionHelpFormatter
    )
    subparsers = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    parsers = {}
    for name, command in COMMANDS.items():
        parsers[name] = subparsers.add_parser(
            name,
            help=command.description,
            description=command.description,
            epilog=EXIT_CODES_HELP,
            formatter_class=RawDescriptionHelpFormatter,
        )
        parsers[name].add_argument("--json", action="store_true", help="print the API response as JSON")
    for name in ("declare", "gate", "register", "smoke-test", "verify", "readiness", "auto-rollback"):
        parsers[name].add_argument(
            "--service", metavar="SLUG", help="service slug (required if there are several services)"
        )
        parsers[name].add_argument(
            "--environment", metavar="NAME", help="environment name (default: the only production environment)"
        )
    _add_incident_arguments(parsers["incidents"], parsers["declare"])
    _add_correction_arguments(parsers["declare"], parsers["resolve"], parsers["edit"])
    _add_page_arguments(parsers["page"])
    _add_merge_arguments(parsers["merge"])
    _add_affect_arguments(parsers["affect"])
    _add_rollback_arguments(parsers["propose"], parsers["approve"], parsers["undo"])
    run_controls.add_arguments(parsers["pause"])
    run_controls.add_arguments(parsers["resume"])
    parsers["watch"].add_argument(
        "reference",
        nargs="?",
        metavar="INC-12, RB-7 or CR-3",
        help="incident or rollback to follow (default: the only open incident)",
    )
    _add_release_arguments(parsers["gate"], parsers["register"], parsers["verify"])
    smoke_tests.add_arguments(parsers["smoke-test"])
    readiness.add_arguments(parsers["readiness"])
    monitors.add_arguments(parsers["auto-rollback"])
    playbook_command.add_arguments(parsers["playbook"])
    return parser


def _add_incident_arguments(listing: ArgumentParser, declare: ArgumentParser) -> None:
    listing.add_argument("--all", action="store_true", help="include incidents that have ended")
    listing.add_argument("--service", metavar="SLUG", help="filter by service")
    declare.add_argument("title", nargs="?", help="short incident title, visible to stakeholders")
    declare.add_argument(
        "--severity", type=_normalise_severity, metavar="P1", help="P0 to P3, or a custom severity name"
    )
    declare.add_argument("--summary", help="details for responders")
    declare.add_argument("--impact", choices=incidents.IMPACTS, help="impact (default: based on the severity)")
    declare.add_argument(
        "--also",
        metavar="SERVICE/ENVIRONMENT[=IMPACT]",
        action="append",
        default=[],
        help="another affected environment (repeatable)",
    )


def _add_affect_arguments(affect: ArgumentParser) -> None:
    affect.add_argument(
        "incident", nargs="?", metavar="INC-12", help="incident reference (default: the only open incident)"
    )
    action = affect.add_mutually_exclusive_group()
    action.add_argument(
        "--add",
        metavar="SERVICE/ENVIRONMENT[=IMPACT]",
        help=f"add an environment, or change its impact: {', '.join(incidents.IMPACTS)}",
    )
    action.add_argument("--recovered", metavar="SERVICE/ENVIRONMENT", help="mark an environment as recovered")
    action.add_argument("--remove", metavar="SERVICE/ENVIRONMENT", help="remove an environment that was never affected")
    action.add_argument("--move-to", metavar="SERVICE/ENVIRONMENT", help="change the primary environment")


def _add_correction_arguments(declare: ArgumentParser, resolve: ArgumentParser, edit: ArgumentParser) -> None:
    """Add the arguments of `resolve` and `edit`, and the start and end time options that `declare` shares."""
    resolve.add_argument("incident", nargs="?", metavar="INC-12", help="incident (default: the only open incident)")
    resolve.add_argument("--note", help="internal note on how it was resolved")
    resolve.add_argument(
        "--anyway", action="store_true", help="resolve even if a threshold is exceeded or an alert is firing"
    )
    resolve.add_argument(
        "--keep-instructions", action="store_true", help="keep “What you need to do”, which is otherwise withdrawn"
    )
    edit.add_argument("incident", metavar="INC-12", help="incident to correct")
    edit.add_argument("--title", help="new title")
    time_help = "such as 14:30, '2026-08-18 14:30' (local time) or '18 Aug 2026 2:30pm AEST'"
    for parser in (declare, edit):
        parser.add_argument("--started-at", type=parse_time, metavar="TIME", help=f"start time, {time_help}")
    for parser in (declare, resolve, edit):
        parser.add_argument(
            "--ended-at", "--resolved-at", type=parse_time, metavar="TIME", help=f"end time, {time_help}"
        )


def _add_page_arguments(page: ArgumentParser) -> None:
    page.add_argument("incident", nargs="?", metavar="INC-12", help="incident (default: the only open incident)")
    target = page.add_mutually_exclusive_group()
    target.add_argument("--user", metavar="EMAIL", help="user to page (default: the on-call responder)")
    target.add_argument("--role", metavar="SLUG", help="role whose members to page")
    page.add_argument("--message", help="what you need from them")


def _add_merge_arguments(merge: ArgumentParser) -> None:
    merge.add_argument("duplicate", metavar="INC-13", help="the duplicate, which is closed")
    merge.add_argument("--into", required=True, metavar="INC-12", help="the incident that continues")
    merge.add_argument("--reason", help="why it is a duplicate")
    merge.add_argument("--dry-run", action="store_true", help="show what would change, and change nothing")
    merge.add_argument("--yes", action="store_true", help="skip the confirmation prompt")


def _normalise_severity(text: str) -> str:
    """Upper-case p0 to p3. Any other name is passed on for the portal to resolve."""
    return text.upper() if text.upper() in ("P0", "P1", "P2", "P3") else text


def _add_rollback_arguments(propose: ArgumentParser, approve: ArgumentParser, undo: ArgumentParser) -> None:
    propose.add_argument(
        "incident", nargs="?", metavar="INC-12", help="incident reference (default: the only open incident)"
    )
    propose.add_argument("--playbook", metavar="SLUG", help="playbook to run (default: the only one that applies)")
    propose.add_argument(
        "--target",
        metavar="VERSION",
        help="target version, commit or reference (default: the latest eligible release before the incident)",
    )
    propose.add_argument(
        "--input", metavar="NAME=VALUE", action="append", default=[], help="playbook input (repeatable)"
    )
    propose.add_argument("--service", metavar="SLUG", help="service to roll back (default: the primary service)")
    propose.add_argument("--environment", metavar="NAME", help="environment to roll back (default: the affected one)")
    propose.add_argument(
        "--stage",
        metavar="SERVICE/ENVIRONMENT[=TARGET],...",
        action="append",
        default=[],
        help="one stage of a coordinated rollback; its environments run in parallel (repeat for each stage, in order)",
    )
    propose.add_argument("--repair-schema", action="store_true", help="add the SQL that lets the target insert rows")
    propose.add_argument("--restore-database", action="store_true", help="also restore the target's restore point")
    propose.add_argument("--skip-hooks", action="store_true", help="start Compose services without pre_start hooks")
    propose.add_argument("--reason", help="reason for a target that was rolled back, is known bad or lacks an image")
    approve.add_argument(
        "rollback",
        nargs="?",
        metavar="RB-7 or CR-3",
        help="rollback reference (default: choose from your pending approval requests)",
    )
    approve.add_argument("--reject", action="store_true", help="reject the request")
    approve.add_argument("--note", help="comment to add to your decision")
    approve.add_argument("--plan", metavar="HASH", help="submit the decision only if the plan hash matches")
    approve.add_argument(
        "--yes",
        action="store_true",
        help="skip the confirmation; a script that names no rollback or plan needs it",
    )
    undo.add_argument("rollback", metavar="RB-7", help="the rollback to undo")
    for parser in (propose, undo):
        parser.add_argument(
            "--why", metavar="TEXT", default="", help="your reason for the request, which approvers see"
        )
    for parser in (propose, approve, undo):
        parser.add_argument(
            "--accept",
            metavar="LOSS",
            action="append",
            default=[],
            help="accept a data loss item or a risk by its exact text (repeatable)",
        )
        parser.add_argument(
            "--confirm", metavar="SERVICE", default="", help="service name or slug, if confirmation is required"
        )


def _add_release_arguments(gate: ArgumentParser, register: ArgumentParser, verify: ArgumentParser) -> None:
    for parser in (gate, register, verify):
        parser.add_argument("version", help="version of the release")
        parser.add_argument("--commit", metavar="SHA", help="commit the version was built from")
    register.add_argument("--reference", metavar="ID", help="deployment ID at the hosting provider, if you know it")
    register.add_argument(
        "--migration",
        metavar=migration_options.SYNTAX,
        action="append",
        default=[],
        help="database migration that the release adds, where KIND is additive or destructive (repeatable); "
        f"'{migration_options.NO_MIGRATIONS}' if it has none",
    )
    for parser in (gate, register):
        outage_policy.add_argument(parser)
        parser.add_argument("--image-digest", metavar="DIGEST", help="digest of the container image, such as sha256:…")
    register.add_argument("--good", action="store_true", help="mark the deployment as known good")
    register.add_argument("--author", help="who made the release")
    register.add_argument("--summary", help="what the release changes")
    register.add_argument(
        "--flag", action="append", default=[], help="feature flag shipped with this deployment (repeatable)"
    )
    register.add_argument(
        "--changed-variable", action="append", default=[], metavar="NAME", help="variable that changed (repeatable)"
    )
    register.add_argument(
        "--data-loss", action="append", default=[], metavar="TEXT", help="data that a rollback would lose (repeatable)"
    )
    register.add_argument("--playbook", metavar="SLUG", help="playbook for rolling back this deployment")
    verify.add_argument("--again", action="store_true", help="start another verification of the live deployment")
    verify.add_argument("--wait", action="store_true", help="wait for the verdict")
    verify.add_argument(
        "--timeout",
        type=verification.parse_duration,
        metavar="DURATION",
        help="longest wait, such as 90 (seconds), 45m or 2h (default: 1h); implies --wait",
    )
