"""Command-line options of bin/demo and bin/up."""

import argparse
import os
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.distribution import format_command, get_default_data_dirs
from rollback_portal.instance import run_mode
from rollback_portal.instance.data_dir import MARKER_FILE, DataDir


@dataclass(frozen=True)
class Options:
    """The parsed options."""

    mode: str
    host: str
    port: int
    data_path: Path
    workers: int
    fresh: bool


def parse(mode: str, arguments: list[str]) -> Options:
    """Parse the options of `bin/<mode>`. Exits with a usage message if they are invalid."""
    descriptions = {
        "demo": "Start a demo with four organisations, simulated providers and a bad release.",
        "up": "Start the portal without demo data. Prints a setup link for the first administrator on first run.",
    }
    parser = argparse.ArgumentParser(
        prog=format_command(mode), description=descriptions[mode], epilog="Press Ctrl-C to stop."
    )
    parser.add_argument("--port", type=_parse_port, default=8000, help="port to listen on (default: 8000)")
    parser.add_argument(
        "--host",
        default="127.0.0.1",
        help="address to bind to; use 0.0.0.0 to allow remote access (default: 127.0.0.1)",
    )
    installation_dir, demo_dir = get_default_data_dirs()
    default_dir = demo_dir if mode == "demo" else installation_dir
    parser.add_argument("--data-dir", type=Path, help=f"data directory (default: PORTAL_DATA_DIR or {default_dir})")
    parser.add_argument(
        "--workers", type=_parse_worker_count, default=1, help="number of worker processes, up to 64 (default: 1)"
    )
    if mode == "demo":
        parser.add_argument("--fresh", action="store_true", help="delete the data directory's contents first")
    args = parser.parse_args(arguments)
    data_path = resolve_data_dir(args.data_dir, mode)
    return Options(mode, args.host, args.port, data_path, args.workers, fresh=getattr(args, "fresh", False))


def resolve_data_dir(option_path: Path | None, mode: str = "") -> Path:
    """Return the data directory, resolving a relative path against the caller's working directory.

    `mode` is "demo", "up" (a real installation), or empty for a command that works on either. Symlinks are resolved
    because an instance is identified by its path, and would be mistaken for a copy if reached through another one.
    """
    if option_path:
        configured_path = option_path
    elif env_path := os.environ.get("PORTAL_DATA_DIR"):
        configured_path = Path(env_path)
    else:
        installation_dir, demo_dir = get_default_data_dirs()
        return _get_default_dir(mode, installation_dir, demo_dir).resolve()
    #: PORTAL_CALLED_FROM [internal]: The caller's working directory, for resolving relative paths.
    caller_dir = Path(os.environ.get("PORTAL_CALLED_FROM", "."))
    return (caller_dir / configured_path.expanduser()).resolve()


def _get_default_dir(mode: str, installation: Path, demo: Path) -> Path:
    """Choose between the two default data directories. An empty `mode` means a command that works on either."""
    existing_mode = run_mode.detect_mode(DataDir(installation))  # empty if the directory holds no instance
    if mode == "demo":
        # Older versions kept the demo in the installation's directory.
        return installation if existing_mode == run_mode.DEMO else demo
    may_fall_back_to_demo = mode == "" and not existing_mode
    if may_fall_back_to_demo and (demo / MARKER_FILE).exists():
        return demo
    return installation


def _parse_port(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 65535:
        raise argparse.ArgumentTypeError(f"invalid port {text}: expected a number from 1 to 65535")
    return int(text)


def _parse_worker_count(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 64:
        raise argparse.ArgumentTypeError(f"invalid worker count {text}: expected a number from 1 to 64")
    return int(text)
