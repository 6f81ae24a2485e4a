"""The rig's Postgres and Valkey servers, started like the product's and killed or restarted on demand."""

from __future__ import annotations

import contextlib
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from rollback_portal.instance import binaries, environment, privileges
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.databases import postgres, valkey
from rollback_portal.instance.processes import build_parent_death_hook

READY_TIMEOUT_SECONDS = 60.0


class Server:
    """One server process that can be stopped in any way and started again."""

    def __init__(
        self, name: str, command: tuple[str, ...], runner: privileges.DatabaseUser, log: Path, ready: Any
    ) -> None:
        self.name, self.command, self.runner, self.log, self._is_ready = name, command, runner, log, ready
        self.process: subprocess.Popen[bytes] | None = None
        self.before_start: Callable[[], None] = lambda: None

    def start(self) -> None:
        """Start the server without waiting for it to be ready."""
        self.before_start()
        self.process = subprocess.Popen(
            self.command,
            cwd="/" if self.runner.uid is not None else ROOT,
            env=postgres.MINIMAL_ENV,
            stdin=subprocess.DEVNULL,
            stdout=self.log.open("ab"),
            stderr=subprocess.STDOUT,
            start_new_session=True,
            preexec_fn=build_parent_death_hook(signal.SIGINT),  # so it is started by the main thread only
            **self.runner.get_popen_kwargs(),
        )

    def wait(self) -> None:
        """Wait until the server is ready. Raises RuntimeError if it exits or times out."""
        deadline = time.monotonic() + READY_TIMEOUT_SECONDS
        while not self._is_ready():
            has_exited = self.process is None or self.process.poll() is not None
            if has_exited or time.monotonic() > deadline:
                raise RuntimeError(f"{self.name} did not start:\n{self.log.read_text(errors='replace')[-2000:]}")
            time.sleep(0.02)  # poll interval

    def stop(self, signum: signal.Signals, within: float = 20.0) -> None:
        """Send the signal and wait for the server to exit; kill it on timeout."""
        if self.process is None:
            return
        with contextlib.suppress(ProcessLookupError):
            self.process.send_signal(signum)
        try:
            self.process.wait(within)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def ensure_running(self) -> None:
        """Wait until the server responds, restarting it if it has exited."""
        for _ in range(3):
            if self.process is None or self.process.poll() is not None:
                self.start()
            with contextlib.suppress(RuntimeError):
                self.wait()
                return
        self.wait()

    def limit_file_size(self, limit: str) -> None:
        """Set a `prlimit` file size limit on the server's live processes."""
        if self.process is None or self.process.poll() is not None:
            return
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text()
        for pid in (str(self.process.pid), *children.split()):  # only the owning user may set limits
            command = ("prlimit", "--pid", pid, f"--fsize={limit}")
            subprocess.run(
                command,
                cwd="/",
                env=postgres.MINIMAL_ENV,
                capture_output=True,
                check=False,
                **self.runner.get_popen_kwargs(),
            )

    def signal(self, signum: signal.Signals) -> None:
        """Send a signal without waiting."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signum)


class Databases:
    """The two servers in one folder. `throwaway` trades the safety of a commit for speed."""

    def __init__(self, folder: Path, secrets: Mapping[str, str], logs: Path, *, throwaway: bool) -> None:
        self.secrets = dict(secrets)
        runner = privileges.get_database_user(folder / "databases")
        data_dir = privileges.ensure_database_dir(folder / "databases", runner)
        self.data_dir = data_dir
        self.sockets = Path(tempfile.mkdtemp(prefix="portal-faults-", dir="/tmp"))
        privileges.make_private_dir(self.sockets, runner)
        cluster = self.cluster = data_dir / "postgres"
        bin_paths = binaries.ensure_database_binaries(data_dir, runner)
        postgres.create_cluster(bin_paths, cluster, runner, self.secrets)
        command = postgres.build_command(bin_paths, cluster, self.sockets, throwaway=throwaway)
        command = (*command, "-c", "max_connections=200", "-c", "track_commit_timestamp=on")
        command = (*command, "-c", "synchronous_commit=on")  # a server that is killed keeps what it has acknowledged
        self.postgres = Server(
            "Postgres", command, runner, logs / "postgres.log", lambda: postgres.is_ready(cluster, self.sockets)
        )
        self.postgres.before_start = lambda: postgres.clear_stale_lock(cluster)
        command = valkey.build_command(bin_paths, self.sockets)
        command = (*command, "--enable-debug-command", "local")
        self.valkey = Server("Valkey", command, runner, logs / "valkey.log", lambda: valkey.is_ready(self.sockets))

    def start(self) -> None:
        """Start both servers and wait until they are ready."""
        for server in (self.postgres, self.valkey):
            server.start()
        for server in (self.postgres, self.valkey):
            server.wait()

    def stop(self) -> None:
        """Stop both servers and remove their sockets."""
        self.valkey.stop(signal.SIGKILL)
        self.postgres.stop(signal.SIGINT)
        shutil.rmtree(self.sockets, ignore_errors=True)
        if self.data_dir.is_symlink() or self.data_dir.parent == privileges.EXTERNAL_DATABASES_ROOT:
            shutil.rmtree(self.data_dir, ignore_errors=True)

    def configure(self, lines: str) -> None:
        """Reload Postgres with these extra configuration lines; an empty string removes them."""
        (self.cluster / "postgresql.auto.conf").write_text(lines)
        self.postgres.signal(signal.SIGHUP)

    def create_backup(self) -> Path:
        """Stop Postgres, copy the cluster, restart it and return the copy's path."""
        copy = self.cluster.with_name("copy")
        self.postgres.stop(signal.SIGINT)
        subprocess.run(("cp", "-a", str(self.cluster), str(copy)), check=True)  # with its owner and its links
        self.postgres.ensure_running()
        return copy

    def restore_backup(self, copy: Path) -> None:
        self.postgres.stop(signal.SIGINT)
        shutil.rmtree(self.cluster)
        copy.rename(self.cluster)
        self.postgres.ensure_running()

    @property
    def postgres_socket(self) -> Path:
        """The upstream socket for the Postgres proxies."""
        return self.sockets / postgres.SOCKET_NAME

    @property
    def valkey_socket(self) -> Path:
        """The upstream socket for the broker proxy."""
        return self.sockets / valkey.SOCKET_NAME

    def get_direct_urls(self) -> dict[str, str]:
        """Return connection URLs that bypass the proxies."""
        return environment.build_database_urls(self.sockets, self.secrets) | environment.build_valkey_url(self.sockets)

    def get_proxied_url(self, port: int) -> str:
        """Return the application's database URL through the proxy on `port`."""
        password = self.secrets["DATABASE_PASSWORD"]
        no_tls_options = "sslmode=disable&gssencmode=disable"
        return (
            f"postgresql://{postgres.APPLICATION_ROLE}:{password}@127.0.0.1:{port}/{postgres.DATABASE}?{no_tls_options}"
        )


def free_port() -> int:
    """Return an unused local port."""
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        return int(sock.getsockname()[1])
