"""bin/check: runs the static checks in parallel, starting with the slowest and then the quick ones."""

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from rollback_portal.instance import children
from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.terminal import print_message

# The settings require URLs and secrets, but no connection is made.
DUMMY_ENV = {
    "DJANGO_SETTINGS_MODULE": "rollback_portal.settings",
    "DATABASE_URL": "postgresql:///none?host=/nowhere",
    "REDIS_URL": "unix:///nowhere",
    "SECRET_KEY": "only-for-bin/check-which-serves-nobody-and-keeps-nothing",
    "ENCRYPTION_KEYS": "b25seS1mb3ItY2hlY2tzLXdoaWNoLWtlZXAtbm90aGk=",
}
# Uses the dummy backend, because Django would otherwise query the database for applied migrations.
MISSING_MIGRATIONS_SCRIPT = """
import django
from django.core.management import call_command
from django.db import connection
django.setup()
connection.settings_dict["ENGINE"] = "django.db.backends.dummy"
call_command("makemigrations", check_changes=True, dry_run=True)
"""
# `manage.py check` would ask the database for its version.
DEPLOYMENT_SCRIPT = """
import django.core.management
django.setup()
django.core.management.call_command("check", deploy=True, fail_level="WARNING", databases=[])
"""
PRODUCTION_ENV = {"BASE_URL": "https://portal.example", "ALLOWED_HOSTS": "portal.example"}


@dataclass(frozen=True)
class Check:
    """A Python command line that exits with status 0 if the check passes."""

    name: str
    arguments: str
    env: Mapping[str, str] = field(default_factory=dict)


CHECKS = (
    Check("types", "-m mypy"),  # without its cache, it takes longer than all the others together
    Check("format", "-m ruff format --check ."),
    Check("lint", "-m ruff check ."),
    Check("front end", "-m tests.conventions.frontend"),
    Check("names", "-m tests.conventions.naming"),
    Check("workflows", "-m tests.conventions.workflows"),
    Check("import contracts", "-c 'from importlinter.cli import lint_imports_command as run; run()'"),
    Check("missing migrations", f"-c {shlex.quote(MISSING_MIGRATIONS_SCRIPT)}"),
    Check("deployment settings", f"-c {shlex.quote(DEPLOYMENT_SCRIPT)}", PRODUCTION_ENV),
    Check("documentation", "-m mkdocs build --strict"),
)


def main(checks: tuple[Check, ...] = CHECKS) -> int:
    """Run all checks, one per core at a time. Return 1 if any fails."""
    started_at = time.monotonic()
    with ThreadPoolExecutor(os.cpu_count() or 1) as pool:
        results = list(pool.map(_run_check, checks))
    failed_names = [check.name for check, passed in zip(checks, results, strict=True) if not passed]
    summary = f"Failed: {', '.join(failed_names)}" if failed_names else "All checks passed"
    elapsed_seconds = time.monotonic() - started_at
    print_message(f"{summary} ({elapsed_seconds:.1f}s).")
    return 1 if failed_names else 0


def _run_check(check: Check) -> bool:
    """Run one check, print its status and return True if it passed. Its output is shown only on failure."""
    started_at = time.monotonic()
    inherited_env = {name: value for name, value in os.environ.items() if name not in EXCLUDED_VARIABLES}
    process = subprocess.run(
        (children.PYTHON, *shlex.split(check.arguments)),
        cwd=ROOT,
        env={**inherited_env, **DUMMY_ENV, **check.env},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    elapsed_seconds = time.monotonic() - started_at
    has_passed = process.returncode == 0
    status = "passed" if has_passed else "FAILED"
    output = "" if has_passed else f"\n{process.stdout.rstrip()}\n"
    print_message(f"{check.name:<20} {status:<6} {elapsed_seconds:5.1f}s{output}")
    return has_passed


if __name__ == "__main__":
    sys.exit(main())
