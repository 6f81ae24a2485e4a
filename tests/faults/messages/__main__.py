"""Run the message campaign. Exit code 1 means that a guarantee was violated."""

from __future__ import annotations

import argparse
import os
from pathlib import Path

import django

from tests.faults.messages.scenarios import ALL_SCENARIOS, Action


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.messages", description=__doc__)
    parser.add_argument("--actions", nargs="+", choices=[action.value for action in Action], help="default: all")
    parser.add_argument("--output-dir", type=Path, help="directory for the journal and logs")
    args = parser.parse_args()
    # The rig imports models. This process never connects with these settings, and the rig replaces them in its own.
    os.environ.update(
        SECRET_KEY="unused", DATABASE_URL="postgres:///unused", DJANGO_SETTINGS_MODULE="rollback_portal.settings"
    )
    django.setup()
    from tests.faults.messages.campaign import run_campaign

    scenarios = [scenario for scenario in ALL_SCENARIOS if not args.actions or scenario.action.value in args.actions]
    result = run_campaign(scenarios, keep=args.output_dir)
    for scenario, process in result.killed.items():
        print(f"{scenario.action.value}, {scenario.crash_point}: killed {process}")
    for violation in result.violations:
        print(f"{violation.check} {violation.subject}: {violation.what}")
    failure_count = result.event_counts["notice.given_up"]
    print(f"{len(scenarios)} scenarios, {failure_count} reported failures, {len(result.violations)} violations")
    return 1 if result.violations else 0


if __name__ == "__main__":
    raise SystemExit(main())
