"""`rollback-portal incidents | declare | propose | approve | watch | gate | register`, and what they end with."""

from __future__ import annotations

import json
import sys
from argparse import ArgumentParser, Namespace, RawDescriptionHelpFormatter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.client import incidents, releases, rollbacks, watching
from rollback_portal.client.portal import Away, Misused, Portal, Refusal, from_environment
from rollback_portal.client.terminal import say
from rollback_portal.distribution import called

DONE, NO, MISUSED, REFUSED, AWAY, INTERRUPTED = 0, 1, 2, 3, 4, 130
ENDS = """exit codes:
  0  done; the gate is open; the rollback succeeded
  1  the gate is closed; the rollback ended otherwise
  2  the command line, PORTAL_URL or PORTAL_TOKEN does not say enough; nothing was done
  3  the portal refused, and said why
  4  the portal did not answer"""


@dataclass(frozen=True)
class Command:
    """What one word does, and how its answer reads. `ends` gives the exit code where an answer can be no."""

    about: str
    do: Callable[[Portal, Namespace], Any]
    told: Callable[[Any], str] | None = None
    ends: Callable[[Any], bool] = lambda _: True


COMMANDS = {
    "incidents": Command("List open incidents.", incidents.incidents, incidents.told),
    "declare": Command("Declare an incident.", incidents.declare, incidents.declared),
    "propose": Command("Propose a rollback for an incident.", rollbacks.propose, rollbacks.proposed),
    "approve": Command("Approve or reject what waits for you.", rollbacks.approve, rollbacks.voted),
    "watch": Command("Watch an incident or a rollback until it is over.", watching.watch, ends=bool),
    "gate": Command("Ask whether a version may go out.", releases.gate, releases.verdict, lambda it: it["pass"]),
    "register": Command("Register a deployment.", releases.register, releases.registered),
}


def main(arguments: Sequence[str]) -> int:
    """Run one command; returns its exit code."""
    given = _parser().parse_args(arguments)
    command, name = COMMANDS[given.command], called(f"portal {given.command}")
    for stream in (sys.stdout, sys.stderr):
        stream.reconfigure(errors="replace")  # type: ignore[union-attr]  # a terminal may lack a sign
    try:
        answer = command.do(from_environment(), given)
        if command.told:
            print(json.dumps(answer, ensure_ascii=False, indent=2) if given.json else command.told(answer))
        return DONE if command.ends(answer) else NO
    except Misused as misused:
        say(f"{name}: {misused}")
        return MISUSED
    except Refusal as refusal:
        if given.json:
            print(json.dumps(refusal.problem, ensure_ascii=False, indent=2))
        say(f"{name}: {refusal}")
        return REFUSED
    except Away as away:
        say(f"{name}: {away}")
        return AWAY
    except KeyboardInterrupt:
        return INTERRUPTED


def _parser() -> ArgumentParser:
    parser = ArgumentParser(called("portal"), epilog=ENDS, formatter_class=RawDescriptionHelpFormatter)
    words = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    of = {}
    for name, command in COMMANDS.items():
        of[name] = words.add_parser(
            name,
            help=command.about,
            description=command.about,
            epilog=ENDS,
            formatter_class=RawDescriptionHelpFormatter,
        )
        of[name].add_argument("--json", action="store_true", help="print what the API answers")
    for name in ("declare", "gate", "register"):
        of[name].add_argument("--service", metavar="SLUG", help="where there is more than one")
        of[name].add_argument("--environment", metavar="NAME", help="the only one in production")
    _add_incidents(of["incidents"], of["declare"])
    _add_rollbacks(of["propose"], of["approve"])
    of["watch"].add_argument("what", nargs="?", metavar="INC-12 or RB-7", help="the only open incident")
    _add_releases(of["gate"], of["register"])
    return parser


def _add_incidents(listing: ArgumentParser, declare: ArgumentParser) -> None:
    listing.add_argument("--all", action="store_true", help="also those that are over")
    listing.add_argument("--service", metavar="SLUG", help="only of this service")
    declare.add_argument("title", nargs="?", help="what is broken, in a few words; stakeholders read it")
    declare.add_argument("--severity", type=_severity, metavar="P1", help="P0 to P3, or what you call it")
    declare.add_argument("--summary", help="for those who work on it")


def _severity(typed: str) -> str:
    """Return P1 for p1; the portal knows what else it may be called."""
    return typed.upper() if typed.upper() in ("P0", "P1", "P2", "P3") else typed


def _add_rollbacks(propose: ArgumentParser, approve: ArgumentParser) -> None:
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


def _add_releases(gate: ArgumentParser, register: ArgumentParser) -> None:
    for parser in (gate, register):
        parser.add_argument("version")
        parser.add_argument("--commit", metavar="SHA", help="the commit that the version is built from")
    register.add_argument("--reference", required=True, metavar="ID", help="the host's own id of the deployment")
    register.add_argument("--author")
    register.add_argument("--summary")
    register.add_argument("--flag", action="append", default=[], help="a feature flag that came with it")
    register.add_argument("--playbook", metavar="SLUG", help="how to take it back")
