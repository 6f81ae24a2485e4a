"""Arguments of `rollback-portal playbook pull | check | diff | push`."""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace, RawDescriptionHelpFormatter
from pathlib import Path

from rollback_portal.client.api_client import PortalClient
from rollback_portal.client.playbooks import pull, push
from rollback_portal.client.playbooks.report import print_report

DEFAULT_FOLDER = Path("playbooks")
SUBCOMMANDS = {
    "pull": (pull.pull, "Write the portal's playbooks to files, keeping local changes."),
    "check": (push.check, "Validate and lint playbook files without saving them."),
    "diff": (push.diff, "Show what a push would change."),
    "push": (push.push, "Save changed playbook files as drafts, and optionally publish them."),
}
EXIT_CODES_HELP = """exit codes:
  0  success, including a revision that is awaiting review
  1  the check found errors (or warnings, with --strict), or the diff found changes
  2  missing or invalid arguments, PORTAL_URL or PORTAL_TOKEN, or no playbook files
  3  the portal rejected the request, or diff or push found invalid files
  4  the portal is unavailable
  5  a file conflicts with the portal"""


def run(portal: PortalClient, args: Namespace) -> int:
    """Run the subcommand, print its report and return the exit code."""
    handler, _ = SUBCOMMANDS[args.subcommand]
    report = handler(portal, args)
    print_report(report, as_json=args.json)
    return report.exit_code


def add_arguments(parser: ArgumentParser) -> None:
    """Add the subcommands and their options to the `playbook` parser."""
    parser.epilog = EXIT_CODES_HELP
    subparsers = parser.add_subparsers(dest="subcommand", required=True, metavar="COMMAND")
    parsers = {}
    for name, (_, description) in SUBCOMMANDS.items():
        parsers[name] = subparsers.add_parser(
            name,
            help=description,
            description=description,
            epilog=EXIT_CODES_HELP,
            formatter_class=RawDescriptionHelpFormatter,
        )
        # SUPPRESS keeps this default from overriding a --json given before the subcommand.
        parsers[name].add_argument("--json", action="store_true", default=SUPPRESS, help="print the result as JSON")
    for name in ("check", "diff", "push"):
        parsers[name].add_argument(
            "paths",
            nargs="*",
            type=Path,
            default=[DEFAULT_FOLDER],
            metavar="PATH",
            help="folders or files (default: playbooks)",
        )
    parsers["check"].add_argument("--strict", action="store_true", help="fail on warnings too")
    _add_pull_arguments(parsers["pull"])
    _add_push_arguments(parsers["push"])


def _add_pull_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "path", nargs="?", type=Path, default=DEFAULT_FOLDER, metavar="PATH", help="folder or file (default: playbooks)"
    )
    parser.add_argument(
        "--playbook", metavar="SLUG", action="append", default=[], help="pull only this playbook (repeatable)"
    )
    parser.add_argument("--force", action="store_true", help="discard local changes")


def _add_push_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("--publish", action="store_true", help="publish the drafts, or request their review")
    parser.add_argument(
        "--publish-draft",
        metavar="SLUG",
        action="append",
        default=[],
        help="with --publish, also publish this playbook's draft although it was only pulled (repeatable)",
    )
    parser.add_argument(
        "-m", "--message", "--comment", metavar="TEXT", help="change description (default: the file and commit)"
    )
    parser.add_argument(
        "--reason",
        metavar="[CODE=]TEXT",
        action="append",
        default=[],
        help="why the warnings with this code, or all warnings, are acceptable (repeatable)",
    )
    parser.add_argument(
        "--force", action="store_true", help="override conflicts; the portal's version stays in the history"
    )
