"""`bin/portal faults --executions N --seed S`: run a fault campaign and report the results.

Large campaigns are split into rounds, each with fresh servers: an incident with a hundred rollbacks is unrealistic and
slows every query on it.
"""

from __future__ import annotations

import argparse
import os
import secrets
import signal
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError
from tests.faults.campaign import CampaignConfig, run_campaign
from tests.faults.reporting import format_report
from tests.faults.runner import campaign as runner_campaign

EXECUTIONS_PER_ROUND = 500


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of a campaign to a parser."""
    parser.add_argument("--executions", type=int, default=200, help="number of rollbacks to run (default: 200)")
    parser.add_argument("--seed", type=int, default=None, help="random seed, to repeat an earlier campaign")
    parser.add_argument("--minutes", type=float, default=90.0, help="time limit in minutes (default: 90)")
    parser.add_argument(
        "--output-dir", type=Path, dest="keep", metavar="DIR", help="directory for histories, the journal and logs"
    )
    parser.add_argument("--runner", action="store_true", help="inject faults into rollbacks that run on a runner")
    parser.add_argument("--environments", type=int, default=16, help="number of concurrent rollbacks (default: 16)")
    parser.add_argument(
        "--production", type=float, default=0.02, help="share of executions that use production timings (default: 0.02)"
    )
    parser.add_argument(
        "--faults-per-second", type=float, default=0.5, help="rate of process, server and network faults (default: 0.5)"
    )


def run_command(options: argparse.Namespace) -> int:
    """Run the campaign that the options describe; returns the exit code: 1 after a violation."""
    seed = options.seed if options.seed is not None else secrets.randbelow(10**9)
    _print_line(f"seed {seed}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up on SIGTERM too
    ends_at, execution_count, violation_count = time.monotonic() + options.minutes * 60, 0, 0
    try:
        for config in _iter_rounds(options, seed):
            minutes = (ends_at - time.monotonic()) / 60
            if minutes <= 0:
                break
            run_round = _run_runner_round if options.runner else _run_round
            executions, violations = run_round(replace(config, minutes=minutes))
            execution_count += executions
            violation_count += violations
    except LauncherError as error:
        print(f"faults: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("faults: interrupted. All processes were stopped.", file=sys.stderr)
        return 130
    _print_line(f"{execution_count} of {options.executions} executions, {violation_count} violations")
    return 1 if violation_count or not execution_count else 0


def _run_round(config: CampaignConfig) -> tuple[int, int]:
    """Run one round, print its report and return the numbers of executions and violations."""
    outcome = run_campaign(config, _print_line)
    for line in format_report(outcome):
        _print_line(line)
    return outcome.tally.executions, len(outcome.verdict["violations"])


def _run_runner_round(config: CampaignConfig) -> tuple[int, int]:
    """Like `_run_round`, for the runner campaign."""
    batches = runner_campaign.plan_batches(config.executions, config.seed)
    result = runner_campaign.run_campaign(batches, _print_line, minutes=config.minutes, keep=config.keep)
    for line in result.format_report():
        _print_line(line)
    return len(result.evidence), len(result.violations)


def _iter_rounds(options: argparse.Namespace, seed: int) -> Iterator[CampaignConfig]:
    """Yield the configuration of each round. The first uses `seed`, and each later round increments it."""
    # A relative output directory is resolved against the caller's working directory.
    output_dir = Path(os.environ.get("PORTAL_CALLED_FROM", "."), options.keep).resolve() if options.keep else None
    starts = range(0, options.executions, EXECUTIONS_PER_ROUND)
    for number, start in enumerate(starts):
        folder = output_dir / f"round-{number + 1}" if output_dir and len(starts) > 1 else output_dir
        yield CampaignConfig(
            executions=min(EXECUTIONS_PER_ROUND, options.executions - start),
            seed=seed + number,
            minutes=options.minutes,
            keep=folder,
            slots=options.environments,
            per_second=options.faults_per_second,
            production=options.production,
        )


def _print_line(line: str) -> None:
    print(line, flush=True)
