"""TCP handshakes that test the network path to a server. They send no data, and the egress policy applies."""

from __future__ import annotations

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from ipaddress import IPv4Address, IPv6Address

import httpcore

from rollback_portal.runner.network.local_errors import LocalNetworkError
from rollback_portal.sdk.contract import always_permitted
from rollback_portal.sdk.network import egress_policy, proxy, transport

TIMEOUT_SECONDS = 0.9  # TCP retransmits after a second, which would hide a lost packet
PAUSE_SECONDS = 0.01  # so that a short listen queue does not overflow
LOSS_TEST_COUNT = 16


class NetworkScope(IntEnum):
    """How far away an address is. Reaching one proves nothing about a wider scope."""

    LOOPBACK = auto()
    PRIVATE = auto()
    PUBLIC = auto()


class Handshake(Enum):
    ACCEPTED = auto()
    REFUSED = auto()
    LOST = auto()


@dataclass(frozen=True)
class Server:
    """An endpoint that the portal may connect to."""

    endpoint: egress_policy.Endpoint
    scope: NetworkScope
    policy: egress_policy.EgressPolicy | None = None
    is_this_machine: bool = False

    def is_control_for(self, site: Server) -> bool:
        """Return whether reaching this server shows that the portal's network could reach the site."""
        return self.scope >= site.scope and (site.is_this_machine or not self.is_this_machine)

    def connect(self) -> Handshake:
        exchange = transport.Exchange(
            time.monotonic() + TIMEOUT_SECONDS, always_permitted, self.policy, server_timeout=TIMEOUT_SECONDS
        )
        token = transport.current_exchange.set(exchange)
        try:
            transport.GuardedBackend().connect_tcp(*self.endpoint).close()
        except (httpcore.NetworkError, httpcore.TimeoutException, OSError) as error:
            return Handshake.REFUSED if isinstance(error.__cause__, ConnectionError) else Handshake.LOST
        except egress_policy.AddressNotAllowedError, egress_policy.UnknownHostError:
            return Handshake.LOST
        finally:
            transport.current_exchange.reset(token)
        return Handshake.ACCEPTED

    def is_lossless(self, count: int = LOSS_TEST_COUNT) -> bool:
        """Return True if `count` consecutive handshakes are accepted or refused."""
        for _ in range(count):
            if self.connect() is Handshake.LOST:
                return False
            time.sleep(PAUSE_SECONDS)
        return True

    def measure_loss(self) -> float:
        """Return the fraction of a burst of handshakes that is lost."""
        with ThreadPoolExecutor(LOSS_TEST_COUNT, thread_name_prefix="handshake") as executor:
            handshakes = list(executor.map(Server.connect, [self] * LOSS_TEST_COUNT))
        return handshakes.count(Handshake.LOST) / LOSS_TEST_COUNT


def parse_endpoint(url: str) -> egress_policy.Endpoint | None:
    try:
        return egress_policy.parse_host_and_port(url.partition("#")[0], tuple(egress_policy.DEFAULT_PORTS))
    except egress_policy.AddressNotAllowedError:
        return None


def resolve_server(
    endpoint: egress_policy.Endpoint | None, policy: egress_policy.EgressPolicy | None = None
) -> Server | None:
    """Return None if the endpoint does not resolve or is not allowed."""
    if endpoint is None:
        return None
    try:
        has_proxy = proxy.get_proxy_for(*endpoint) is not None
        addresses = egress_policy.resolve(*endpoint, allow=policy, resolved_by_proxy=has_proxy)
    except egress_policy.AddressNotAllowedError, egress_policy.UnknownHostError, LocalNetworkError:
        return None
    if any(address.is_loopback for address in addresses):
        return Server(endpoint, NetworkScope.LOOPBACK, policy, is_this_machine=True)
    is_public = all(map(egress_policy.is_public, addresses))
    scope = NetworkScope.PUBLIC if is_public else NetworkScope.PRIVATE
    return Server(endpoint, scope, policy, is_this_machine=any(map(_is_own_address, addresses)))


def _is_own_address(address: IPv4Address | IPv6Address) -> bool:
    """Return True for an address of this machine, which answers even without a network. Sends nothing."""
    family = socket.AF_INET if isinstance(address, IPv4Address) else socket.AF_INET6
    try:
        with socket.socket(family) as unused:
            unused.bind((str(address), 0))
    except OSError:
        return False
    return True
