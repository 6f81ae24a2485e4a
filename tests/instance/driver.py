"""Test driver that runs a supervisor over stub processes or the real databases."""

import json
import os
import sys
from pathlib import Path
from signal import SIGINT, SIGKILL, SIGQUIT

from rollback_portal.instance import keys, liveness, processes
from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.supervisor import Supervisor

# On SIGTERM or SIGINT, appends its name to a file and exits.
GRACEFUL_SCRIPT = 'trap \'echo "$0" >> "$1"; exit 0\' TERM INT; echo up; while :; do sleep 0.05; done'
IGNORE_SIGTERM_SCRIPT = "trap '' TERM; echo up; while :; do sleep 0.05; done"
LIVENESS_SCRIPT = """
import pathlib, sys, time
from rollback_portal.instance import liveness
while True:
    liveness.report_alive(pathlib.Path(sys.argv[1]))
    time.sleep(0.05)
"""


def start_graceful_stubs(supervisor: Supervisor, data_paths: DataDir) -> dict[str, str]:
    """Start stub children for each shutdown stage that log the order in which they are signalled.

    Returns the startup info to print, which is empty for stubs.
    """
    shutdown_log = str(data_paths.root / "ended")
    for name in ("postgres", "valkey", "simulators", "web", "worker"):
        signal_options = (
            {"stop_signals": (SIGINT, SIGQUIT, SIGKILL), "parent_death_signal": SIGINT} if name == "postgres" else {}
        )
        supervisor.start(
            ChildSpec(name, ("/bin/sh", "-c", GRACEFUL_SCRIPT, name, shutdown_log), dict(os.environ), **signal_options)
        )
    return {}


def start_unresponsive_stubs(supervisor: Supervisor, data_paths: DataDir) -> dict[str, str]:
    """Start stub children that ignore SIGTERM. Return the startup info to print, which is empty for stubs."""
    for name in ("simulators", "web", "worker"):
        supervisor.start(ChildSpec(name, ("/bin/sh", "-c", IGNORE_SIGTERM_SCRIPT), dict(os.environ)))
    return {}


def start_monitored_stub(supervisor: Supervisor, data_paths: DataDir) -> dict[str, str]:
    """Start a stub worker that touches its liveness file, with the checks sped up."""
    liveness.INTERVAL_SECONDS = 0.25
    liveness_file = data_paths.run / "worker.alive"
    command = (sys.executable, "-c", LIVENESS_SCRIPT, str(liveness_file))
    supervisor.start(ChildSpec("worker", command, dict(os.environ), liveness_file=liveness_file))
    return {}


def start_databases(supervisor: Supervisor, data_paths: DataDir) -> dict[str, str]:
    """Start the embedded Postgres and Valkey."""
    servers = DatabaseServers(data_paths, keys.load_or_create(data_paths.keys, databases=data_paths.databases))
    servers.start(supervisor)
    return servers.get_urls()


def main(scenario: str, data_dir: str) -> None:
    """Start the scenario's children, print its startup info as a JSON line, and supervise until stopped."""
    data_paths = DataDir(Path(data_dir))
    data_paths.create()
    with data_paths.locked("test"):
        orphans = processes.kill_orphans(data_paths.run)
        with Supervisor(data_paths) as supervisor:
            startup_info = {
                "small": start_graceful_stubs,
                "deaf": start_unresponsive_stubs,
                "monitored": start_monitored_stub,
                "databases": start_databases,
            }[scenario](supervisor, data_paths)
            print(json.dumps({**startup_info, "orphans": ",".join(orphans)}), flush=True)
            supervisor.supervise()


if __name__ == "__main__":
    main(*sys.argv[1:])
