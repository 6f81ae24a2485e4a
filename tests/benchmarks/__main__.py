"""`python -m tests.benchmarks NAME|all`: measure on durable servers."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Callable

from tests.benchmarks.stack import BenchmarkStack, benchmark_stack

Args = argparse.Namespace


def _run_steps(stack: BenchmarkStack, args: Args) -> None:
    from tests.benchmarks import steps

    print(steps.format_table(steps.measure(stack, args.steps or 30, args.rounds or 15)))


def _run_profile(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import cost

    cost.print_profile(args.steps or 30)


def _run_approval(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import approval

    print(approval.format_table(approval.measure(stack, args.rollbacks or 200)))


def _run_freeze(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import freezing

    print(freezing.format_table(freezing.measure(stack, args.rollbacks or 12)))


def _run_hundred(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import hundred

    print(hundred.format_table(hundred.measure(stack, args.rollbacks or 100, args.steps or 10, args.action)))


def _run_coordinated(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import coordinated

    environment_count = args.rollbacks or 20
    print(coordinated.format_table(environment_count, coordinated.measure(stack, environment_count, args.rounds or 3)))


def _run_crowd(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import crowd

    # The last argument is the number of rounds.
    print(crowd.format_table(crowd.measure(stack, args.readers, 5)))


def _run_monitoring(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import monitoring

    rounds = monitoring.measure(stack, args.environments, args.seconds, args.rounds or 3)
    print(monitoring.format_table(args.environments, args.seconds, rounds))


def _run_readiness(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import readiness

    print(readiness.format_table(readiness.measure(stack, args.environments, args.seconds, args.rounds or 3)))


def _run_runner(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import runner

    print(runner.format_table(runner.measure(stack, args.rollbacks or 20, args.seconds)))


def _run_runner_cpu(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import runner_cpu
    from tests.runners.docker.conftest import find_skip_reason

    print(find_skip_reason() or runner_cpu.format_table(runner_cpu.measure(stack, args.seconds)))


def _run_paging(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import paging

    print(paging.format_table(paging.measure(stack, args.rounds or 3, args.pages, args.poll_seconds)))


def _run_interfaces(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks.interfaces import table

    for line in table.iter_lines(stack, args.only, args.rounds or 3):
        print(line, flush=True)


def _run_catalogue(stack: BenchmarkStack, args: Args) -> None:
    from tests.benchmarks import catalogue

    print(catalogue.format_table(catalogue.measure(stack)))


def _run_imports(stack: BenchmarkStack, args: Args) -> None:
    _set_up_django()
    from tests.benchmarks import imports

    print(imports.format_table(imports.measure(stack, args.rounds or 3, args.only)))


BENCHMARKS: dict[str, Callable[[BenchmarkStack, Args], None]] = {
    "steps": _run_steps,
    "approve": _run_approval,
    "freeze": _run_freeze,
    "hundred": _run_hundred,
    "coordinated": _run_coordinated,
    "crowd": _run_crowd,
    "monitoring": _run_monitoring,
    "readiness": _run_readiness,
    "runner": _run_runner,
    "runner-cpu": _run_runner_cpu,
    "paging": _run_paging,
    "catalogue": _run_catalogue,
    "imports": _run_imports,
    "interfaces": _run_interfaces,
    "profile": _run_profile,
}


def _set_up_django() -> None:
    """Initialise Django against the benchmark database; each benchmark runs in a separate process."""
    import django

    django.setup()
    from tests.benchmarks import noop

    noop.register()


def main() -> None:
    """Run the selected benchmark."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("what", choices=[*BENCHMARKS, "all"])
    parser.add_argument("--steps", type=int, help="steps per rollback")
    parser.add_argument("--rounds", type=int, help="repetitions, in the benchmarks that have rounds")
    parser.add_argument(
        "--only", nargs="+", default=[], metavar="NAME", help="`interfaces` and `imports`: what to time"
    )
    parser.add_argument("--pages", type=int, default=8, help="`paging`: pages per round and condition")
    parser.add_argument("--poll-seconds", type=float, default=2, help="`paging`: the interval of the worker's polls")
    parser.add_argument("--rollbacks", type=int, help="number of rollbacks")
    parser.add_argument("--readers", type=int, default=1000, help="`crowd`: number of concurrent readers")
    parser.add_argument(
        "--environments", type=int, default=600, help="`monitoring` and `readiness`: number of environments"
    )
    parser.add_argument(
        "--seconds",
        type=float,
        default=60,
        help="`monitoring` and `readiness`: length of a round; `runner` and `runner-cpu`: idle time",
    )
    parser.add_argument(
        "--action", default="second", help='`hundred`: "nothing" (no-op) or "second" (a one-second provider call)'
    )
    args = parser.parse_args()
    if args.what == "all":
        for name in [name for name in BENCHMARKS if name != "profile"]:
            subprocess.run([sys.executable, "-m", "tests.benchmarks", name], check=True)
        return
    with benchmark_stack() as stack:
        print(f"\n{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}, Postgres with fsync on", flush=True)
        BENCHMARKS[args.what](stack, args)
        if log_errors := stack.list_log_errors():
            print(f"{len(log_errors)} errors in the logs. First: {log_errors[0]}")


if __name__ == "__main__":
    main()
