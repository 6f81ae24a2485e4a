"""A temporary Docker Engine with its own socket, storage, and network and mount namespaces. Requires root on Linux.

The engine's bridges, firewall rules and published ports exist only in its network namespace. slirp4netns provides
outbound access from user space, so the host needs no interface, route or NAT rule.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.instance.processes import build_parent_death_hook
from rollback_portal.instance.terminal import LauncherError, timed_step
from tests.compose.shell import read_tail, require_binaries
from tests.support.waiting import wait_until

SLIRP_NAMESERVER = "10.0.2.3"  # forwards to the host's resolver, which may listen on the host's loopback only
# Runs in the new namespaces. The tmpfs mounts hide the sockets and configuration of a system-wide engine.
START_SCRIPT = """
set -eu
mount -t tmpfs tmpfs /run
if [ -d /etc/docker ]; then mount -t tmpfs tmpfs /etc/docker; fi
resolv_conf=$(readlink -m /etc/resolv.conf)  # often a link into /run
if [ ! -e "$resolv_conf" ]; then install -D /dev/null "$resolv_conf"; fi
mount --bind "$1/resolv.conf" "$resolv_conf"
exec dockerd --host "unix://$1/docker.sock" --data-root "$1/storage" --cgroup-parent "$2" \
    --exec-opt native.cgroupdriver=cgroupfs
"""


@dataclass(frozen=True)
class PrivateEngine:
    """A running engine."""

    pid: int
    docker_host: str

    def build_command(self, command: Sequence[str]) -> list[str]:
        """Wrap a command so that it uses this engine and can reach the ports that the engine publishes."""
        return [
            *("nsenter", f"--target={self.pid}", "--net", "--mount"),
            *("env", f"--chdir={Path.cwd()}", "--unset=DOCKER_CONTEXT", "--unset=DOCKER_TLS_VERIFY"),
            f"DOCKER_HOST={self.docker_host}",
            *command,
        ]


@contextmanager
def run_private_engine(*, with_outbound_access: bool = True) -> Iterator[PrivateEngine]:
    """Start an engine, and delete it with all its images and volumes on exit. Raises LauncherError."""
    if os.geteuid() != 0:
        raise LauncherError("--private-engine requires root.")
    require_binaries("dockerd", "unshare", "nsenter", *(["slirp4netns"] if with_outbound_access else []))
    with ExitStack() as cleanup:
        directory = Path(tempfile.mkdtemp(prefix="portal-engine-"))
        cleanup.callback(shutil.rmtree, directory)
        cleanup.callback(_remove_cgroups, directory.name)
        (directory / "resolv.conf").write_text(f"nameserver {SLIRP_NAMESERVER}\n")
        log_path, socket_path = directory / "engine.log", directory / "docker.sock"
        with timed_step("Starting a private Docker Engine"):
            # A relative cgroup parent keeps the containers within the caller's resource limits.
            command = ["unshare", "--net", "--mount", "sh", "-c", START_SCRIPT, "sh", str(directory), directory.name]
            dockerd = cleanup.enter_context(run_daemon(command, log_path))
            wait_until(lambda: socket_path.exists() or dockerd.poll() is not None, description="dockerd")
            engine = PrivateEngine(dockerd.pid, f"unix://{socket_path}")
            if dockerd.poll() is not None or not _succeeds(engine.build_command(["docker", "version"])):
                raise LauncherError(f"dockerd did not start:\n{read_tail(log_path)}")
            if with_outbound_access:
                cleanup.enter_context(_provide_outbound_access(dockerd.pid, log_path))
        yield engine


@contextmanager
def _provide_outbound_access(pid: int, log_path: Path) -> Iterator[None]:
    with run_daemon(["slirp4netns", "--configure", "--disable-host-loopback", str(pid), "tap0"], log_path) as slirp:
        routes = Path(f"/proc/{pid}/net/route")
        wait_until(lambda: "tap0" in routes.read_text() or slirp.poll() is not None, description="slirp4netns")
        if slirp.poll() is not None:
            raise LauncherError(f"slirp4netns did not start:\n{read_tail(log_path)}")
        yield


@contextmanager
def run_daemon(command: Sequence[str], log_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run a process in its own session, so that it outlives Ctrl-C until the stack has been removed."""
    with log_path.open("ab") as log:
        process = subprocess.Popen(
            command, stdout=log, stderr=log, start_new_session=True, preexec_fn=build_parent_death_hook(signal.SIGTERM)
        )
    try:
        yield process
    finally:
        process.terminate()
        process.wait()


def _succeeds(command: Sequence[str]) -> bool:
    return subprocess.run(command, capture_output=True).returncode == 0


def _remove_cgroups(name: str) -> None:
    """Remove the empty parent cgroup that the engine leaves in each hierarchy."""
    for cgroup in list(Path("/sys/fs/cgroup").rglob(name)):
        for directory, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(directory)
