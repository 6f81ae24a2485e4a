"""Say what has newer versions than the locks, known flaws first, and change nothing: `bin/lock --behind`."""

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

from rollback_portal.instance.commands.check import NOWHERE
from rollback_portal.instance.data_dir import ROOT

PROGRAMS = ("programs.lock", "programs-dev.lock")


def main() -> None:
    """Ask the source of advisories, the package index and conda-forge."""
    os.environ.update(NOWHERE)
    django.setup()
    from rollback_portal import dependency_audit

    for finding in dependency_audit.audit().findings:
        print(f"{finding.level}: {finding.text.partition(' Nothing is known about')[0]}")
    newer = json.loads(_said("pip", "--disable-pip-version-check", "list", "--outdated", "--format=json"))
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]
    lines = [*packages(newer, chain.from_iterable(groups.values())), *programs()]
    print("\n".join(lines) or "Everything else has its newest version.")


def packages(newer: Iterable[Mapping[str, str]], asked: Iterable[str]) -> Iterator[str]:
    """Yield a line for each package that is behind, and whether pyproject.toml keeps it there."""
    limits = {canonicalize_name(one.name): one.specifier for one in map(Requirement, asked)}
    for one in newer:
        limit = limits.get(canonicalize_name(one["name"]))
        kept = limit is not None and not limit.contains(one["latest_version"])
        why = f"  pyproject.toml wants {limit}" if kept else ""
        yield f"{one['name']:<30} {one['version']:<18} {one['latest_version']}{why}"


def programs() -> Iterator[str]:
    """Yield a line for each program that conda-forge has a newer build of, within what pyproject.toml asks for."""
    for name in PROGRAMS:
        with tempfile.TemporaryDirectory() as folder:
            fresh = Path(folder, name)
            _said("rollback_portal.instance.conda_forge", str(fresh))
            now, then = (_versions(lock) for lock in (ROOT / name, fresh))
        for program, version in then.items():
            if now.get(program) != version:
                yield f"{program:<30} {now.get(program, '-'):<18} {version}"


def _said(module: str, *arguments: str) -> str:
    """Return what a module of Python prints; ends with its own words where it fails."""
    done = subprocess.run((sys.executable, "-m", module, *arguments), cwd=ROOT, capture_output=True, text=True)
    return done.stdout if not done.returncode else sys.exit(f"{module} failed: {done.stderr}")


def _versions(lock: Path) -> dict[str, str]:
    """Return the version of each build of a lock for the first of its platforms."""
    lines = [line.split()[:2] for line in lock.read_text().splitlines()]
    builds = [build.partition("/")[2].rsplit("-", 2) for platform, build in lines if platform == lines[0][0]]
    return {name: version for name, version, _ in builds}


if __name__ == "__main__":
    main()
