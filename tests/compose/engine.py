"""A temporary container engine with its own socket, storage, and network and mount namespaces. Needs root on Linux.

The engine's bridges, firewall rules and published ports exist only in its network namespace. slirp4netns provides
outbound access from user space, so the host needs no interface, route or NAT rule.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.instance.processes import build_parent_death_hook
from rollback_portal.instance.terminal import LauncherError, timed_step
from tests.compose import podman
from tests.compose.engine_specs import SYSTEM_DOCKER, EngineSpec
from tests.compose.shell import read_tail, require_binaries
from tests.support.waiting import wait_until

SLIRP_NAMESERVER = "10.0.2.3"  # forwards to the host's resolver, which may listen on the host's loopback only
SERVER_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# Runs in the new namespaces. The tmpfs mounts hide the sockets and configuration of a system-wide engine.
ISOLATION_SCRIPT = """
set -eu
mount -t tmpfs tmpfs /run
for path in /etc/docker /etc/containers; do
    if [ -d $path ]; then mount -t tmpfs tmpfs $path; fi
done
resolv_conf=$(readlink -m /etc/resolv.conf)  # often a link into /run
if [ ! -e "$resolv_conf" ]; then install -D /dev/null "$resolv_conf"; fi
mount --bind "$1/resolv.conf" "$resolv_conf"
"""
# A relative cgroup parent keeps the containers within the caller's resource limits.
DOCKERD_COMMAND = (
    'exec dockerd --host "unix://$1/docker.sock" --data-root "$1/storage" --cgroup-parent "${1##*/}"'
    " --exec-opt native.cgroupdriver=cgroupfs"
)


@dataclass(frozen=True)
class PrivateEngine:
    """A running engine. `client_variables` select it and its CLI, and `server_variables` configure its own programs."""

    spec: EngineSpec
    pid: int
    client_variables: Mapping[str, str]
    server_variables: Mapping[str, str]

    @property
    def docker_host(self) -> str:
        return self.client_variables["DOCKER_HOST"]

    def build_command(self, command: Sequence[str]) -> list[str]:
        """Wrap a command so that it uses this engine and can reach the ports that the engine publishes."""
        return self._enter_namespaces(self.client_variables, command)

    def build_server_command(self, command: Sequence[str]) -> list[str]:
        """Wrap a command, such as `podman`, so that it runs as the server does."""
        return self._enter_namespaces(self.server_variables, command)

    def _enter_namespaces(self, variables: Mapping[str, str], command: Sequence[str]) -> list[str]:
        return [
            *("nsenter", f"--target={self.pid}", "--net", "--mount"),
            *("env", f"--chdir={Path.cwd()}", "--unset=DOCKER_CONTEXT", "--unset=DOCKER_TLS_VERIFY"),
            *_format_assignments(variables),
            *command,
        ]


@contextmanager
def run_private_engine(
    spec: EngineSpec = SYSTEM_DOCKER, *, with_outbound_access: bool = True
) -> Iterator[PrivateEngine]:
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
        with timed_step("Starting a private container engine"):
            script, server_variables = _prepare_server(spec, directory)
            client_variables = {"DOCKER_HOST": f"unix://{socket_path}", **_prepare_clients(spec, directory)}
            command = ["unshare", "--net", "--mount", "env", *_format_assignments(server_variables)]
            command += ["sh", "-c", ISOLATION_SCRIPT + script, "sh", str(directory)]
            server = cleanup.enter_context(run_daemon(command, log_path))
            wait_until(lambda: socket_path.exists() or server.poll() is not None, description=spec.name)
            engine = PrivateEngine(spec, server.pid, client_variables, server_variables)
            if server.poll() is not None or not _succeeds(engine.build_command(["docker", "version"])):
                raise LauncherError(f"The engine {spec.name} did not start:\n{read_tail(log_path)}")
            if spec.is_podman:
                cleanup.enter_context(podman.schedule_health_checks(socket_path))
            if with_outbound_access:
                cleanup.enter_context(_provide_outbound_access(server.pid, log_path))
        yield engine


def _prepare_server(spec: EngineSpec, directory: Path) -> tuple[str, dict[str, str]]:
    """Return the script that starts the server, and its variables."""
    if spec.server is None:
        return DOCKERD_COMMAND, {}
    prefix = spec.server.prefix
    if spec.is_podman:
        variables = {"PATH": f"{prefix}/bin:{SERVER_PATH}", **podman.write_configuration(prefix, directory)}
        return podman.START_SCRIPT, variables
    # Packages of a newer Debian release need its libraries, so they are laid over /usr in the server's namespace.
    overlay = f"mount -t overlay overlay -o lowerdir={prefix}/usr:/usr /usr"
    feature = f"containerd-snapshotter={str(spec.has_containerd_store).lower()}"
    return f"{overlay}\n{DOCKERD_COMMAND} --feature {feature}", {"PATH": SERVER_PATH}


def _prepare_clients(spec: EngineSpec, directory: Path) -> dict[str, str]:
    """Return the variables that select the engine's CLI and plugins."""
    variables = {"PATH": os.environ["PATH"]}
    plugins = []
    if spec.cli:
        variables["PATH"] = f"{spec.cli.prefix}/bin:{variables['PATH']}"
    if spec.buildx:
        plugins.append(spec.buildx.prefix / "usr/libexec/docker/cli-plugins/docker-buildx")
    if spec.compose:
        plugins.append(spec.compose.prefix / "bin/docker-compose")
    if plugins:
        plugin_directory = directory / "client/cli-plugins"
        plugin_directory.mkdir(parents=True)
        for plugin in plugins:
            (plugin_directory / plugin.name).symlink_to(plugin)
        variables["DOCKER_CONFIG"] = str(plugin_directory.parent)
    if spec.is_podman:
        variables["DOCKER_BUILDKIT"] = "0"  # Podman has no BuildKit
    return variables


def _format_assignments(variables: Mapping[str, str]) -> list[str]:
    return [f"{name}={value}" for name, value in variables.items()]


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
