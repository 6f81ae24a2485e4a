"""Arguments and exit codes of `rollback-portal incidents|declare|propose|approve|watch|gate|register`."""

from __future__ import annotations

import json
import sys
from argparse import ArgumentParser, Namespace, RawDescriptionHelpFormatter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.client import incidents, releases, rollbacks, watching
from rollback_portal.client.api_client import (
    PortalClient,
    RejectedError,
    UnavailableError,
    UsageError,
    from_environment,
)
from rollback_portal.client.terminal import print_message
from rollback_portal.distribution import format_command

EXIT_OK, EXIT_NEGATIVE, EXIT_USAGE, EXIT_REJECTED, EXIT_UNAVAILABLE, EXIT_INTERRUPTED = 0, 1, 2, 3, 4, 130
EXIT_CODES_HELP = """exit codes:
  0  done; the gate is open; the rollback succeeded
  1  the gate is closed; the rollback ended otherwise
  2  the command line, PORTAL_URL or PORTAL_TOKEN does not say enough; nothing was done
  3  the portal refused, and said why
  4  the portal did not answer"""


@dataclass(frozen=True)
class Command:
    """A subcommand's handler and formatter. `is_success` sets the exit code if the result can be negative."""

    description: str
    run: Callable[[PortalClient, Namespace], Any]
    format_result: Callable[[Any], str] | None = None
    is_success: Callable[[Any], bool] = lambda _: True


COMMANDS = {
    "incidents": Command("List open incidents.", incidents.list_incidents, incidents.format_incidents),
    "declare": Command("Declare an incident.", incidents.declare, incidents.format_declaration),
    "propose": Command("Propose a rollback for an incident.", rollbacks.propose, rollbacks.format_proposal),
    "approve": Command("Approve or reject what waits for you.", rollbacks.approve, rollbacks.format_vote_result),
    "watch": Command("Watch an incident or a rollback until it is over.", watching.watch, is_success=bool),
    "gate": Command(
        "Ask whether a version may go out.",
        releases.check_gate,
        releases.format_verdict,
        lambda verdict: verdict["pass"],
    ),
    "register": Command("Register a deployment.", releases.register, releases.format_registration),
}


def main(arguments: Sequence[str]) -> int:
    """Run one subcommand and return its exit code."""
    args = _build_parser().parse_args(arguments)
    command, program_name = COMMANDS[args.command], format_command(f"portal {args.command}")
    for stream in (sys.stdout, sys.stderr):
        stream.reconfigure(errors="replace")  # type: ignore[union-attr]  # the terminal may lack a character
    try:
        result = command.run(from_environment(), args)
        if command.format_result:
            print(json.dumps(result, ensure_ascii=False, indent=2) if args.json else command.format_result(result))
        return EXIT_OK if command.is_success(result) else EXIT_NEGATIVE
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
        return EXIT_UNAVAILABLE
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED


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
        parsers[name].add_argument("--json", action="store_true", help="print what the API answers")
    for name in ("declare", "gate", "register"):
        parsers[name].add_argument("--service", metavar="SLUG", help="where there is more than one")
        parsers[name].add_argument("--environment", metavar="NAME", help="the only one in production")
    _add_incident_arguments(parsers["incidents"], parsers["declare"])
    _add_rollback_arguments(parsers["propose"], parsers["approve"])
    parsers["watch"].add_argument("what", nargs="?", metavar="INC-12 or RB-7", help="the only open incident")
    _add_release_arguments(parsers["gate"], parsers["register"])
    return parser


def _add_incident_arguments(listing: ArgumentParser, declare: ArgumentParser) -> None:
    listing.add_argument("--all", action="store_true", help="also those that are over")
    listing.add_argument("--service", metavar="SLUG", help="only of this service")
    declare.add_argument("title", nargs="?", help="what is broken, in a few words; stakeholders read it")
    declare.add_argument("--severity", type=_normalise_severity, metavar="P1", help="P0 to P3, or what you call it")
    declare.add_argument("--summary", help="for those who work on it")


def _normalise_severity(text: str) -> str:
    """Upper-case p0 to p3. Any other name is passed on for the portal to resolve."""
    return text.upper() if text.upper() in ("P0", "P1", "P2", "P3") else text


def _add_rollback_arguments(propose: ArgumentParser, approve: ArgumentParser) -> None:
    propose.add_argument("incident", nargs="?", metavar="INC-12", help="the only open one")
    propose.add_argument("--playbook", metavar="SLUG", help="without it you pick one of those that are advised")
    propose.add_argument("--target", metavar="VERSION", help="the newest good one from before the incident")
    propose.add_argument("--input", metavar="NAME=VALUE", action="append", default=[], help="an input of the playbook")
    propose.add_argument("--reason", help="why, where the target was rolled back before")
    approve.add_argument("rollback", nargs="?", metavar="RB-7", help="without it you pick what waits for you")
    approve.add_argument("--reject", action="store_true", help="say no")
    approve.add_argument("--note", help="what others should know")
    approve.add_argument("--plan", metavar="HASH", help="vote only if the plan is still this one")
    approve.add_argument("--yes", action="store_true", help="do not ask again")
    for parser in (propose, approve):
        parser.add_argument("--accept", metavar="LOSS", action="append", default=[], help="a loss, word for word")
        parser.add_argument(
            "--confirm", metavar="SERVICE", default="", help="the service's name, where it is asked for"
        )


def _add_release_arguments(gate: ArgumentParser, register: ArgumentParser) -> None:
    for parser in (gate, register):
        parser.add_argument("version")
        parser.add_argument("--commit", metavar="SHA", help="the commit that the version is built from")
    register.add_argument("--reference", required=True, metavar="ID", help="the host's own id of the deployment")
    register.add_argument("--author")
    register.add_argument("--summary")
    register.add_argument("--flag", action="append", default=[], help="a feature flag that came with it")
    register.add_argument("--playbook", metavar="SLUG", help="how to take it back")
