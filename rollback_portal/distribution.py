"""The version, file locations and command names, for both a checkout and an installed package."""

import os
import re
from pathlib import Path
from typing import NamedTuple

VERSION = "0.12.0"
MIN_SUPPORTED_VERSION = "0.11.0"  # of runners and the CLI
VERSION_HEADER = "Portal-Version"  # in responses to the CLI

PACKAGE = Path(__file__).resolve().parent
BUNDLED_ROOT = PACKAGE / "home"  # created by the wheel build: a checkout's other top-level files
INSTALLED = BUNDLED_ROOT.is_dir()
ROOT = BUNDLED_ROOT if INSTALLED else PACKAGE.parent


def is_older(version: str, other: str) -> bool:
    """Compare the first three numbers of two versions. A version without numbers is older than any release."""
    return _parse_version(version) < _parse_version(other)


def _parse_version(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"[0-9]{1,9}", version)[:3]]


def format_command(command: str) -> str:
    """Adapt a command to this installation: "portal watch" becomes "bin/portal watch" or "rollback-portal watch"."""
    script, *arguments = command.split()
    if (ROOT / "bin" / script).exists():  # running from a checkout
        return f"bin/{command}"
    # In an installed package, `rollback-portal` replaces `portal`, and `demo` and `up` are its subcommands.
    if not command.startswith("portal"):
        arguments.insert(0, script)
    return " ".join(["rollback-portal", *arguments])


class DataDirs(NamedTuple):
    installation: Path
    demo: Path


def get_default_data_dirs() -> DataDirs:
    """Return the default data directories of an installation and of a demo."""
    if not INSTALLED:
        return DataDirs(ROOT / ".data", ROOT / ".data-demo")
    #: XDG_DATA_HOME [cli]: Parent of an installed package's data directories, instead of `~/.local/share`.
    data_home = Path(os.environ.get("XDG_DATA_HOME", ""))
    if not data_home.is_absolute():  # the XDG spec ignores relative paths
        data_home = Path.home() / ".local" / "share"
    base_dir = data_home / "rollback-portal"
    return DataDirs(base_dir / "data", base_dir / "demo")
