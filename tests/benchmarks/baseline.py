"""The unit of the footprint benchmarks: the time of `manage.py check` in an empty Django project."""

from __future__ import annotations

import os
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from statistics import median


def read_children_cpu_seconds() -> float:
    """Return the user and system CPU time of all child processes that have exited and were waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


@contextmanager
def empty_project() -> Iterator[Callable[[], float]]:
    """Create a project with `startproject`. Yield a function that runs its `check` and returns the CPU seconds."""
    env = {name: value for name, value in os.environ.items() if name != "DJANGO_SETTINGS_MODULE"}
    env.pop("PYTHONDONTWRITEBYTECODE", None)  # uv compiles nothing, and compiling in every run would inflate the unit
    with tempfile.TemporaryDirectory(prefix="empty-django-") as directory:

        def run_check() -> float:
            cpu_before = read_children_cpu_seconds()
            subprocess.run(
                [sys.executable, "manage.py", "check"], cwd=directory, env=env, check=True, capture_output=True
            )
            return read_children_cpu_seconds() - cpu_before

        subprocess.run([sys.executable, "-m", "django", "startproject", "empty", directory], env=env, check=True)
        run_check()  # writes the bytecode cache
        yield run_check


def measure_unit_seconds(rounds: int = 5) -> float:
    """Return the median CPU time of the check. Unlike wall time, it varies little with the load on the machine."""
    with empty_project() as run_check:
        return median(run_check() for _ in range(rounds))
