"""Connects the engine's host to a gateway namespace, from which it can reach the portal but cannot be reached."""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.adapters.support.relay import write_certificate
from tests.compose.engine import run_daemon
from tests.compose.shell import run
from tests.descriptors import wait_until_readable
from tests.runners.docker.host import listen_in_namespace
from tests.support.waiting import wait_until

GATEWAY_IP, HOST_IP = "192.0.2.1", "192.0.2.2"  # exist only in the two namespaces


@dataclass(frozen=True)
class Network:
    """Two namespaces joined by a veth pair. The gateway serves the portal at `portal_url`, with `ca_file`."""

    host_pid: int
    gateway_pid: int
    portal_url: str
    ca_file: Path

    def block_inbound_connections(self) -> None:
        """Let only responses to the host's own connections in."""
        rule = "-A PREROUTING -t mangle -i eth0 -p tcp --syn -j DROP"
        run(enter_namespace(self.host_pid, "iptables", *rule.split()))

    def fetch(self, pid: int, port: int) -> str | None:
        """Return the page that the host serves on a port, as seen from a namespace, or None if it is unreachable."""
        command = enter_namespace(pid, "timeout", "1", "busybox", "wget", "-qO-", f"http://{HOST_IP}:{port}/")
        process = subprocess.run(command, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
        return None if process.returncode else process.stdout


def enter_namespace(pid: int, *command: str) -> list[str]:
    """Wrap a command so that it runs in a process's network namespace."""
    return ["nsenter", f"--target={pid}", "--net", *command]


@contextlib.contextmanager
def connect_host(host_pid: int, portal_port: int, directory: Path) -> Iterator[Network]:
    """Start the gateway, which terminates TLS and relays to the portal on this machine's loopback interface."""
    with run_daemon(["unshare", "--net", "sleep", "infinity"], directory / "gateway.log") as gateway:
        own_namespace = os.readlink("/proc/self/ns/net")
        wait_until(lambda: os.readlink(f"/proc/{gateway.pid}/ns/net") != own_namespace, description="the gateway")
        run(enter_namespace(gateway.pid, *f"ip link add eth0 type veth peer name eth0 netns {host_pid}".split()))
        for pid, ip_address in ((gateway.pid, GATEWAY_IP), (host_pid, HOST_IP)):
            for command in (f"ip address add {ip_address}/30 dev eth0", "ip link set eth0 up", "ip link set lo up"):
                run(enter_namespace(pid, *command.split()))
        certificate, tls = write_certificate(directory, GATEWAY_IP), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate)
        with listen_in_namespace(gateway.pid, GATEWAY_IP) as listener:
            threading.Thread(target=_accept, args=(listener, tls, portal_port), daemon=True).start()
            yield Network(host_pid, gateway.pid, f"https://{GATEWAY_IP}:{listener.getsockname()[1]}", certificate)
            listener.shutdown(socket.SHUT_RDWR)


def _accept(listener: socket.socket, tls: ssl.SSLContext, portal_port: int) -> None:
    with contextlib.suppress(OSError):  # the listener was closed
        while True:
            threading.Thread(target=_relay, args=(listener.accept()[0], tls, portal_port), daemon=True).start()


def _relay(connection: socket.socket, tls: ssl.SSLContext, portal_port: int) -> None:
    with (
        contextlib.suppress(OSError),  # either side may disconnect
        tls.wrap_socket(connection, server_side=True) as client,
        socket.create_connection(("127.0.0.1", portal_port)) as portal,
    ):
        while True:
            for source in [client] if client.pending() else wait_until_readable(client, portal):
                if not (data := source.recv(65536)):
                    return
                (portal if source is client else client).sendall(data)
