"""What can be said on the command lines of bin/demo and bin/up."""

import argparse
import os
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.distribution import called, usual_data
from rollback_portal.instance import kind
from rollback_portal.instance.data_dir import MARK, Places


@dataclass(frozen=True)
class Options:
    """What was asked for."""

    mode: str
    host: str
    port: int
    data: Path
    workers: int
    fresh: bool


def parse(mode: str, arguments: list[str]) -> Options:
    """Return the options of `bin/<mode>`. Ends with a sentence on what is not understood."""
    about = {
        "demo": "Start a demonstration: four organisations, simulated providers and a bad release.",
        "up": "Start the product, empty. The first start prints a set-up link for the first administrator.",
    }
    parser = argparse.ArgumentParser(prog=called(mode), description=about[mode], epilog="Ctrl-C stops it.")
    parser.add_argument("--port", type=_port, default=8000, help="where the pages are (8000)")
    parser.add_argument("--host", default="127.0.0.1", help="0.0.0.0 lets other machines in (127.0.0.1)")
    usual = dict(zip(("up", "demo"), usual_data(), strict=True))[mode]
    parser.add_argument("--data-dir", type=Path, help=f"where everything is kept ({usual}, or PORTAL_DATA_DIR)")
    parser.add_argument("--workers", type=_count, default=1, help="worker processes (1)")
    if mode == "demo":
        parser.add_argument("--fresh", action="store_true", help="delete the data directory's contents first")
    found = parser.parse_args(arguments)
    data = data_directory(found.data_dir, mode)
    return Options(mode, found.host, found.port, data, found.workers, getattr(found, "fresh", False))


def data_directory(given: Path | None, mode: str = "") -> Path:
    """Return the data directory; what is relative is so to where the command was typed.

    `mode` is `demo`, `up`, or nothing for a command that works on whichever there is. Links are followed: under a
    second name an instance would be taken for a copy of itself.
    """
    said = given or (Path(os.environ["PORTAL_DATA_DIR"]) if os.environ.get("PORTAL_DATA_DIR") else None)
    if said is None:
        return _usual(mode, *usual_data()).resolve()
    return (Path(os.environ.get("PORTAL_CALLED_FROM", ".")) / said.expanduser()).resolve()


def _usual(mode: str, installation: Path, demo: Path) -> Path:
    """Return where an instance is kept that nobody gave a place. Demonstrations were in the installation's once."""
    there = kind.kind_of(Places(installation))
    if mode == "demo":
        return installation if there == kind.DEMO else demo
    if mode == "" and not there and (demo / MARK).exists():
        return demo
    return installation


def _port(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 65535:
        raise argparse.ArgumentTypeError(f"{text} is not a port: give a number from 1 to 65535")
    return int(text)


def _count(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 64:
        raise argparse.ArgumentTypeError(f"{text} is not a number of workers: give 1 to 64")
    return int(text)
