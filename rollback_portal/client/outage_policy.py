"""`--if-unreachable`: lets a pipeline continue while the portal is down."""

from __future__ import annotations

import json
import os
from argparse import ArgumentParser, Namespace

from rollback_portal.client.api_client import UnavailableError
from rollback_portal.client.terminal import print_message

FAIL, CONTINUE = "fail", "continue"
CONSEQUENCE_BY_COMMAND = {
    "gate": "The deploy gate was not checked, so this release may be frozen, rolled back or known bad.",
    "register": "The registration was not confirmed. Register the deployment when the portal is back.",
    "smoke-test": "Run the smoke test again when the portal is back, so that the verdict includes it.",
}


def add_argument(parser: ArgumentParser, continuation: str = "exit with 0") -> None:
    parser.add_argument(
        "--if-unreachable",
        choices=(FAIL, CONTINUE),
        default=FAIL,
        help="after a connection failure, a timeout or HTTP 502 to 504, exit with 4 (default) "
        f"or warn and {continuation}",
    )


def should_continue(args: Namespace, error: UnavailableError) -> bool:
    """Return whether the command's policy tolerates this error."""
    return error.is_unreachable and args.command in CONSEQUENCE_BY_COMMAND and args.if_unreachable == CONTINUE


def warn(args: Namespace) -> str:
    """Print the warning to stderr, and return it."""
    warning = f"The portal is unreachable. {CONSEQUENCE_BY_COMMAND[args.command]}"
    is_github = os.environ.get("GITHUB_ACTIONS") == "true"
    prefix = "::warning title=Rollback Portal::" if is_github else "Warning: "
    print_message(prefix + warning)
    return warning


def print_warning(args: Namespace) -> None:
    """Say what was skipped. The JSON has no `pass`, because there was no verdict."""
    warning = warn(args)
    if args.json:
        print(json.dumps({"unreachable": True, "version": args.version, "warnings": [warning]}, indent=2))
