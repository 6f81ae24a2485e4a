"""The private namespaces in which a node runs, and the ways into them."""

from __future__ import annotations

import contextlib
import os
import secrets
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.compose.shell import read_tail

NODE_IP, POD_SUBNET = "10.244.0.1", "10.244.0.0/24"  # as in namespaces.sh
CNI_DIR = Path("/usr/lib/cni")
REQUIRED_BINARIES = ("containerd", "ctr", "runc", "busybox", "ip", "iptables", "unshare", "nsenter", "ldd")
REQUIRED_CONTROLLERS = ("cpu", "cpuacct", "cpuset", "devices", "memory", "pids")
NAMESPACE_OPTIONS = ("--net", "--mount", "--uts", "--ipc", "--cgroup", "--pid")


def find_skip_reason() -> str:
    """Return why this machine cannot run a kubelet, or an empty string."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "A kubelet requires root on Linux."
    if not all(os.access(f"/sys/fs/cgroup/{name}/tasks", os.W_OK) for name in REQUIRED_CONTROLLERS):
        return f"The test node requires writable cgroup v1 hierarchies for {', '.join(REQUIRED_CONTROLLERS)}."
    if missing := [name for name in (*REQUIRED_BINARIES, str(CNI_DIR / "bridge")) if not shutil.which(name)]:
        return f"Not installed: {', '.join(missing)}. Run .ci/install-node."
    if subprocess.run(["ldd", shutil.which("busybox")], capture_output=True).returncode == 0:
        return "busybox is not statically linked. Run .ci/install-node."
    if not os.access("/dev/kmsg", os.R_OK):
        return "A kubelet requires /dev/kmsg."
    probe = "ip link add bridge0 type bridge && ip link add type veth && iptables --table nat --list"
    process = subprocess.run(["unshare", *NAMESPACE_OPTIONS, "--fork", "sh", "-c", probe], capture_output=True)
    if process.returncode:
        return f"This machine does not allow namespaces with a bridge and NAT: {process.stderr.decode().strip()}"
    return ""


@dataclass(frozen=True)
class Namespaces:
    """`pid` is their first process. `cgroup` is the name of the parent of every pod's cgroup."""

    pid: int
    cgroup: str

    def build_command(self, *command: str | Path) -> list[str]:
        """Wrap a command so that it runs in the namespaces, and ends with them."""
        return ["nsenter", f"--target={self.pid}", *NAMESPACE_OPTIONS, *map(str, command)]

    def fetch(self, address: str) -> str | None:
        """Return the page that `IP[:PORT]` serves to the node, or None if the request fails."""
        command = self.build_command("timeout", "5", "busybox", "wget", "-qO-", f"http://{address}/")
        process = subprocess.run(command, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
        return None if process.returncode else process.stdout

    @contextlib.contextmanager
    def forward_port(self, ip_address: str, port: int, *, local_port: int = 0) -> Iterator[int]:
        """Relay a port on this machine's loopback interface to an address in the namespaces, and yield that port."""
        command = self.build_command("busybox", "nc", ip_address, str(port))
        with socket.create_server(("127.0.0.1", local_port)) as listener:
            threading.Thread(target=_accept, args=(listener, command), daemon=True).start()
            try:
                yield listener.getsockname()[1]
            finally:
                listener.shutdown(socket.SHUT_RDWR)  # closing alone does not interrupt accept()


@contextlib.contextmanager
def create_namespaces(directory: Path) -> Iterator[Namespaces]:
    """Yield new namespaces. On exit, their processes, mounts, cgroups and state are removed."""
    cgroup, log_path = f"portal-node-{secrets.token_hex(4)}", directory / "namespaces.log"
    command = ["sh", Path(__file__).with_name("namespaces.sh"), directory / "state", cgroup]
    with (
        log_path.open("w") as log,
        # In its own session, so that Ctrl-C does not interrupt the clean-up. Leaving the block closes its stdin.
        subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True
        ) as script,
    ):
        pid = script.stdout.readline()
        assert pid, f"The namespaces were not created:\n{read_tail(log_path)}"
        yield Namespaces(int(pid), cgroup)
    assert script.returncode == 0, f"The node was not removed:\n{read_tail(log_path)}"


def _accept(listener: socket.socket, command: list[str]) -> None:
    with contextlib.suppress(OSError):  # the listener was shut down
        while True:
            threading.Thread(target=_relay, args=(listener.accept()[0], command), daemon=True).start()


def _relay(connection: socket.socket, command: list[str]) -> None:
    """If the destination refuses, the client sees a closed connection."""
    with connection:
        subprocess.run(command, stdin=connection, stdout=connection, stderr=subprocess.DEVNULL)
