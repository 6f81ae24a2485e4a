"""Which version this is, where its files lie, and how its commands are called: in a checkout, or installed."""

import os
from pathlib import Path

VERSION = "0.2.0"

PACKAGE = Path(__file__).resolve().parent
HOME = PACKAGE / "home"  # made when a wheel is built: it holds what a checkout has beside this package
INSTALLED = HOME.is_dir()
ROOT = HOME if INSTALLED else PACKAGE.parent


def called(command: str) -> str:
    """Return how people call `demo`, `up`, or `portal` with what follows it."""
    if (ROOT / "bin" / command.split()[0]).exists():
        return f"bin/{command}"
    return " ".join(["rollback-portal", *command.split()[command.startswith("portal") :]])


def usual_data() -> tuple[Path, Path]:
    """Return where an installation and a demonstration are kept when nobody gave them a place."""
    if not INSTALLED:
        return ROOT / ".data", ROOT / ".data-demo"
    given = Path(os.environ.get("XDG_DATA_HOME", ""))  # a relative one does not count, says its specification
    home = (given if given.is_absolute() else Path.home() / ".local" / "share") / "rollback-portal"
    return home / "data", home / "demo"
