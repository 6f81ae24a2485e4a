"""`python -m rollback_portal.simulators --port N [--data-dir D] [--describe]`. Needs no Django or database."""

import argparse
import json
import sys
from pathlib import Path

from .server.index import describe_simulators
from .server.listeners import StartupError, open_storage, serve
from .server.registry import load_simulators
from .server.world import World


def main(arguments: list[str] | None = None) -> int:
    """Serve the simulators or print their initial state. Return the exit code."""
    parser = argparse.ArgumentParser(prog="simulators", description="Run local simulators for all providers.")
    parser.add_argument("--port", type=int, default=0, help="port to listen on (0 picks a free port)")
    parser.add_argument("--host", default="127.0.0.1", help="address to bind to (default: %(default)s)")
    parser.add_argument(
        "--data-dir", type=Path, default=None, help="directory for state and journal (default: in memory)"
    )
    parser.add_argument("--describe", action="store_true", help="print the initial state as JSON and exit")
    options = parser.parse_args(arguments)
    try:
        if options.describe:
            world = World(load_simulators(), open_storage(options.data_dir))
            print(json.dumps(describe_simulators(world, f"http://{options.host}:{options.port}"), indent=2))
        else:
            serve(options.port, host=options.host, data_dir=options.data_dir)
    except StartupError as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
