"""Finds the files that changed, and the tests that cover them."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path, PurePosixPath

from tests.tiers import is_under

RECENT_HOURS = 6
# Where the tests are for files outside apps/NAME, templates/NAME and tests/NAME. The first match wins.
TEST_DIRECTORIES = {
    "rollback_portal/adapters": "tests/adapters",
    "rollback_portal/client": "tests/client",
    "rollback_portal/runner": "tests/runners",
    "rollback_portal/sdk": "tests/sdk",
    "rollback_portal/simulators": "tests/simulators",
    "rollback_portal": "tests/instance",
    "bin": "tests/instance",
    "pipelines": "tests/client",
    "playbooks": "tests/playbooks",
    "static": "tests/visual",
    "docs": "tests/conventions",
}


def run_git(root: Path, *arguments: str) -> str | None:
    """Return the command's output, or None if it fails or Git is not installed."""
    try:
        result = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
    except FileNotFoundError:
        return None
    return result.stdout.strip() if result.returncode == 0 else None


def find_changed_paths(root: Path) -> list[str] | None:
    """Return the files that differ from the main branch, including uncommitted ones; None outside a Git checkout."""
    base = run_git(root, "merge-base", "HEAD", "origin/main") or run_git(root, "merge-base", "HEAD", "main") or "HEAD"
    modified = run_git(root, "diff", "--name-only", "--no-renames", "-z", base, "--")
    untracked = run_git(root, "ls-files", "--others", "--exclude-standard", "-z")
    if modified is None or untracked is None:
        return None
    return _split_paths(modified + untracked)


def find_recently_committed_paths(root: Path) -> list[str] | None:
    """Return the files committed in the RECENT_HOURS up to the last commit; None outside a Git checkout."""
    committed_at = run_git(root, "log", "-1", "--format=%ct")
    if committed_at is None:
        return None
    since = int(committed_at) - RECENT_HOURS * 3600
    options = ("--first-parent", "--format=", "--name-only", "--no-renames", "-z")
    output = run_git(root, "log", f"--max-age={since}", *options)
    return None if output is None else _split_paths(output)


def _split_paths(output: str) -> list[str]:
    return sorted(set(output.split("\0")) - {""})


def directory_for(changed_path: str) -> str | None:
    """Return the test directory that covers a file, if there is one."""
    parts = PurePosixPath(changed_path).parts
    if parts[0] in ("apps", "templates", "tests") and len(parts) > 2:
        return f"tests/{parts[1]}"
    return next((tests for source, tests in TEST_DIRECTORIES.items() if is_under(changed_path, [source])), None)


def priority(test_file: str, changed_paths: Sequence[str]) -> int:
    """Return 0 for a changed test file or one named after changed code, 1 for the rest of a changed app, else 2."""
    related = [path for path in changed_paths if directory_for(path) == directory_for(test_file)]
    # rollback_portal/adapters/vercel/provider.py matches test_vercel.py and test_vercel_builds.py.
    names = {PurePosixPath(parts[2]).stem for path in related if len(parts := PurePosixPath(path).parts) > 2}
    stem = f"{PurePosixPath(test_file).stem}_"
    if test_file in changed_paths or any(stem.startswith(f"test_{name}_") for name in names):
        return 0
    return 1 if related else 2
