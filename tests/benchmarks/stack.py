"""A dedicated Postgres and Valkey for benchmarks, started as in production."""

from __future__ import annotations

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.instance import children, environment, keys
from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import servers
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.environment import OWNER_URL_VARIABLE, ListenAddress
from rollback_portal.instance.supervisor import Supervisor


@dataclass
class BenchmarkStack:
    """Running Postgres and Valkey. `env` is for portal processes; `owner_url` connects as the schema owner."""

    data_dir: DataDir
    env: dict[str, str]
    owner_url: str
    supervisor: Supervisor

    @property
    def sockets(self) -> Path:
        """The folder of the servers' sockets."""
        return Path((self.data_dir.run / "sockets").read_text())

    def pid(self, name: str) -> int:
        """Return the PID of a child process, such as `valkey` or `worker-2`."""
        return int(json.loads((self.data_dir.run / f"{name}.pid").read_text())["pid"])

    def list_log_errors(self) -> list[str]:
        """Return the warning and error lines in the worker logs."""
        lines = [line for path in sorted(self.data_dir.log.glob("worker*")) for line in path.read_text().splitlines()]
        return [
            line for line in lines if " WARNING " in line or " ERROR " in line or "WARNING/" in line or "ERROR/" in line
        ]

    def start(self, child: ChildSpec) -> None:
        """Start a process that is stopped with the stack."""
        self.supervisor.start(child)

    def worker(self, number: int) -> ChildSpec:
        """Return the spec of a worker as `bin/up` starts it, with the no-op provider registered."""
        default_worker = children.build_worker(number, self.env)
        command = tuple(
            "tests.benchmarks.worker" if arg == "rollback_portal" else arg for arg in default_worker.command
        )
        return ChildSpec(
            default_worker.name, command, default_worker.env, parent_death_signal=default_worker.parent_death_signal
        )


@contextmanager
def benchmark_stack() -> Iterator[BenchmarkStack]:
    """Start the servers with production settings (fsync on), migrate, and clean up on exit.

    Also sets this process's environment so that Django can be set up in the block. `TMPDIR` selects the disk.
    """
    for name in EXCLUDED_VARIABLES:
        os.environ.pop(name, None)
    folder = Path(tempfile.mkdtemp(prefix="rollback-portal-bench-"))
    folder.chmod(0o711)  # when run as root, the database user needs to traverse it
    paths = DataDir(folder)
    try:
        paths.create()
        secrets = keys.load_or_create(paths.keys, databases=paths.databases)
        databases = DatabaseServers(paths, secrets)
        with paths.locked("benchmarks"), Supervisor(paths) as supervisor:
            databases.start(supervisor)
            env = {
                **os.environ,
                **environment.build_instance_env(paths, ListenAddress("127.0.0.1", 8000, "up"), secrets),
            }
            env |= {**databases.get_urls(), "OUTBOUND_ALLOW": "127.0.0.0/8", "LOG_LEVEL": "WARNING"}
            supervisor.run_once(ChildSpec("prepare", (sys.executable, "manage.py", "prepare"), env))
            owner_url = env.pop(OWNER_URL_VARIABLE)
            os.environ.update(env)
            yield BenchmarkStack(paths, env, owner_url, supervisor)
    finally:
        servers.delete_socket_dir(paths)
        shutil.rmtree(folder, ignore_errors=True)
