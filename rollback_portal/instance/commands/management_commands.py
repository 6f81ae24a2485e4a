"""Discovers management commands on disk, without the seconds that it takes to load Django."""

import difflib
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path

from rollback_portal.distribution import ROOT


def exists(name: str) -> bool:
    """Return True if the product, Django or an installed package provides this command."""
    return any(True for _ in _find_command_files(name))


def suggest(name: str, extra_names: Iterable[str]) -> list[str]:
    """Return the closest matches for a mistyped `name` among the commands and `extra_names`."""
    command_names = {path.stem for path in _find_command_files("[a-z]*")}
    return difflib.get_close_matches(name, sorted(command_names | set(extra_names)), n=2)


def _find_command_files(name: str) -> Iterator[Path]:
    pattern = f"management/commands/{name}.py"
    yield from (ROOT / "apps").glob(f"*/{pattern}")
    site_packages = Path(sysconfig.get_path("purelib"))
    yield from site_packages.glob(f"*/{pattern}")
    yield from site_packages.glob(f"*/*/{pattern}")
