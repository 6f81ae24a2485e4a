"""Read-only report of outdated locked dependencies, known vulnerabilities first: `bin/lock --behind`."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from pathlib import Path

import django
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from rollback_portal.instance.commands.check import DUMMY_ENV
from rollback_portal.instance.data_dir import ROOT

CONDA_LOCK_FILES = ("programs.lock", "programs-dev.lock", "programs-lint.lock")


def main() -> None:
    """Query the advisory source, the package index and conda-forge."""
    os.environ.update(DUMMY_ENV)
    django.setup()
    from apps.portal.monitoring import dependency_audit

    for finding in dependency_audit.audit_packages().findings:
        print(f"{finding.level}: {finding.text.partition(' Skipped packages:')[0]}")
    outdated = json.loads(_run_module("pip", "--disable-pip-version-check", "list", "--outdated", "--format=json"))
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]
    lines = [*list_outdated_packages(outdated, chain.from_iterable(groups.values())), *list_outdated_binaries()]
    print("\n".join(lines) or "All other dependencies are up to date.")


def list_outdated_packages(outdated: Iterable[Mapping[str, str]], requirements: Iterable[str]) -> Iterator[str]:
    """Yield a line for each outdated package, noting whether pyproject.toml holds it back."""
    limits = {
        canonicalize_name(requirement.name): requirement.specifier for requirement in map(Requirement, requirements)
    }
    for package in outdated:
        limit = limits.get(canonicalize_name(package["name"]))
        is_held_back = limit is not None and not limit.contains(package["latest_version"])
        note = f"  pyproject.toml wants {limit}" if is_held_back else ""
        yield f"{package['name']:<30} {package['version']:<18} {package['latest_version']}{note}"


def list_outdated_binaries() -> Iterator[str]:
    """Yield a line for each conda-forge package with a newer build that pyproject.toml allows."""
    for name in CONDA_LOCK_FILES:
        with tempfile.TemporaryDirectory() as folder:
            new_lock = Path(folder, name)
            _run_module("rollback_portal.instance.conda_forge", str(new_lock))
            locked, latest = (_read_versions(lock) for lock in (ROOT / "locks" / name, new_lock))
        for program, version in latest.items():
            if locked.get(program) != version:
                yield f"{program:<30} {locked.get(program, '-'):<18} {version}"


def _run_module(module: str, *arguments: str) -> str:
    """Run a Python module and return its stdout; exit with its stderr if it fails."""
    process = subprocess.run((sys.executable, "-m", module, *arguments), cwd=ROOT, capture_output=True, text=True)
    return process.stdout if not process.returncode else sys.exit(f"{module} failed: {process.stderr}")


def _read_versions(lock: Path) -> dict[str, str]:
    """Return the version of each build of a lock for the first of its platforms."""
    # Each line starts with the platform and "subdir/name-version-build".
    lines = [line.split()[:2] for line in lock.read_text().splitlines()]
    builds = [build.partition("/")[2].rsplit("-", 2) for platform, build in lines if platform == lines[0][0]]
    return {name: version for name, version, _ in builds}


if __name__ == "__main__":
    main()
