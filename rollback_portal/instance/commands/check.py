"""bin/check: what can be said of the code without running it. The quick steps first, the others side by side."""

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from rollback_portal.instance import children
from rollback_portal.instance.commands.test import NOT_OURS
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.terminal import say

# The settings want addresses and secrets; nothing is connected to.
NOWHERE = {
    "DJANGO_SETTINGS_MODULE": "rollback_portal.settings",
    "DATABASE_URL": "postgresql:///none?host=/nowhere",
    "REDIS_URL": "unix:///nowhere",
    "SECRET_KEY": "only-for-bin/check-which-serves-nobody-and-keeps-nothing",
    "ENCRYPTION_KEYS": "b25seS1mb3ItY2hlY2tzLXdoaWNoLWtlZXAtbm90aGk=",
}
# Django would ask the database which migrations it has had, were there one.
MISSING_MIGRATIONS = """
import django
from django.core.management import call_command
from django.db import connection
django.setup()
connection.settings_dict["ENGINE"] = "django.db.backends.dummy"
call_command("makemigrations", check_changes=True, dry_run=True)
"""
DEPLOYED = {"BASE_URL": "https://portal.example", "ALLOWED_HOSTS": "portal.example"}


@dataclass(frozen=True)
class Step:
    """Something that Python runs, as one would type it, and that ends well when all is good."""

    name: str
    arguments: str
    env: Mapping[str, str] = field(default_factory=dict)


STEPS = (
    Step("format", "-m ruff format --check ."),
    Step("lint", "-m ruff check ."),
    Step("import contracts", "-c 'from importlinter.cli import lint_imports_command as run; run()'"),
    Step("types", "-m mypy"),
    Step(
        "careless code",
        "-m bandit --quiet --configfile pyproject.toml --severity-level medium -r apps rollback_portal manage.py",
    ),
    Step("missing migrations", f"-c {shlex.quote(MISSING_MIGRATIONS)}"),
    Step("deployment settings", "manage.py check --deploy --fail-level WARNING", DEPLOYED),
)


def main(steps: tuple[Step, ...] = STEPS) -> int:
    """Run every step, as many at a time as there are cores; returns 1 if any failed."""
    began = time.monotonic()
    with ThreadPoolExecutor(os.cpu_count() or 1) as pool:
        failed = [step.name for step, good in zip(steps, pool.map(_passes, steps), strict=True) if not good]
    told = f"Failed: {', '.join(failed)}" if failed else "All good"
    say(f"{told}, after {time.monotonic() - began:.1f} s.")
    return 1 if failed else 0


def _passes(step: Step) -> bool:
    """Run one step and say how it ended; what it printed is only worth reading when it failed."""
    began = time.monotonic()
    around = {name: value for name, value in os.environ.items() if name not in NOT_OURS}
    done = subprocess.run(
        (children.PYTHON, *shlex.split(step.arguments)),
        cwd=ROOT,
        env={**around, **NOWHERE, **step.env},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    how = "FAILED" if done.returncode else "good"
    told = f"\n{done.stdout.rstrip()}\n" if done.returncode else ""
    say(f"{step.name:<20} {how:<6} {time.monotonic() - began:5.1f} s{told}")
    return not done.returncode


if __name__ == "__main__":
    sys.exit(main())
