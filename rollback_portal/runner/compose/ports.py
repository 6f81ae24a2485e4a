"""Published ports, as Compose and Docker each describe them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

ANY_ADDRESSES = ("", "0.0.0.0", "::")  # noqa: S104 (compared, never bound)
SOCKET_TABLES = {"tcp": "0A", "tcp6": "0A", "udp": "07", "udp6": "07"}  # each with the state of a server's socket
MIN_UNPRIVILEGED_PORT = 1024
WEB_PORTS = (80, 443)


class Port(NamedTuple):
    """A published port. `published` is a number, a range, or "" to let Docker choose."""

    host_ip: str
    published: str
    target: int
    protocol: str

    def __str__(self) -> str:
        """Return the port in Compose's short syntax."""
        address = f"[{self.host_ip}]" if ":" in self.host_ip else self.host_ip
        host_side = f"{address}:{self.published}" if address else self.published
        suffix = "" if self.protocol == "tcp" else f"/{self.protocol}"
        return f"{host_side}:{self.target}{suffix}".removeprefix(":")

    @property
    def is_fixed(self) -> bool:
        """Whether it needs one particular port of the server, which only one container can have."""
        return self.published.isdecimal()

    def conflicts_with(self, other: Port) -> bool:
        shares_address = self.host_ip == other.host_ip or any(port.host_ip in ANY_ADDRESSES for port in (self, other))
        return self.is_fixed and shares_address and (self.published, self.protocol) == (other.published, other.protocol)


def parse_ports(entries: Iterable[Mapping[str, Any]]) -> list[Port]:
    """Parse the `ports` of a service in the output of `docker compose config`."""
    return sorted(
        {
            _build_port(entry.get("host_ip"), entry.get("published"), entry["target"], entry.get("protocol"))
            for entry in entries
        }
    )


def parse_bindings(bindings: Mapping[str, Sequence[Mapping[str, str]] | None]) -> list[Port]:
    """Parse a container's `PortBindings`, whose keys are like "80/tcp"."""
    ports = set()
    for name, hosts in bindings.items():
        target, _, protocol = name.partition("/")
        ports |= {_build_port(host.get("HostIp"), host.get("HostPort"), target, protocol) for host in hosts or ()}
    return sorted(ports)


def _build_port(host_ip: str | None, published: object, target: str | int, protocol: str | None) -> Port:
    number = "" if published in (None, 0, "0") else str(published)
    return Port(host_ip or "", number, int(target), protocol or "tcp")


def is_likely_port(number: int) -> bool:
    """Return whether a number in a command or a variable is more likely a port than a count or a duration."""
    return number >= MIN_UNPRIVILEGED_PORT or number in WEB_PORTS


def list_listening_ports() -> list[Port]:
    """Return the ports on which this machine's programs listen, at any address. Empty except on Linux."""
    ports = []
    for table, server_state in SOCKET_TABLES.items():
        with suppress(OSError):  # also if IPv6 is turned off
            for line in Path("/proc/net", table).read_text().splitlines()[1:]:
                _slot, local_address, _remote_address, state, *_ = line.split()
                if state == server_state:
                    number = int(local_address.rpartition(":")[2], 16)
                    ports.append(Port("", str(number), number, table.removesuffix("6")))
    return ports
