"""Decides whether an unanswered request is the site's failure, or may be due to the portal's own network.

A site that completes every handshake is reachable. Any other is compared with a control: another server that the same
organisation has configured, or the portal's mail server.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import lru_cache
from http import HTTPStatus
from uuid import UUID

from django.conf import settings

from apps.deployments.models import Environment
from apps.health.probes.handshakes import Handshake, NetworkScope, Server, parse_endpoint, resolve_server
from apps.health.probes.http import ProbeResult, probe_url
from apps.health.probes.redirects import RedirectChain
from apps.providers import registry
from apps.providers.models import Connection
from apps.providers.runners import ProbeRoute, borrow_connection, is_loopback
from rollback_portal.runner.network.edge_failures import EdgeFailure
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.network.egress_policy import EgressPolicy, Endpoint

MAX_CONTROLS_PER_KIND = 4
CONTROL_HANDSHAKES = 2  # after the one that found it
CACHE_SECONDS = 1.0  # the requests of a round time out together
DOWN_CACHE_SECONDS = 30.0  # spares the controls during an outage
UNATTRIBUTED_MESSAGE = "The site did not respond, but the portal's own network may be the cause."

_database_slots = threading.BoundedSemaphore(4)  # in a network outage, every probe thread looks for controls at once


class Reachability(Enum):
    REACHABLE = auto()
    DOWN = auto()  # the site is silent, and the portal's network works
    LOSSY = auto()  # the site loses packets, and the portal's network does not
    UNKNOWN = auto()


@dataclass
class _CacheEntry:
    lock: threading.Lock = field(default_factory=threading.Lock)
    reachability: Reachability = Reachability.UNKNOWN
    expires_at: float = 0.0


def attribute_timeouts(
    chains: list[RedirectChain],
    environment: Environment,
    route: ProbeRoute | None,
    retry: Callable[[list[str]], list[RedirectChain]],
) -> list[RedirectChain]:
    """Return the chains, changed so that a timeout counts only if the site caused it. No I/O without a timeout.

    If the site turns out to be reachable, a request that could not connect is sent again with `retry` before it counts.
    """
    unanswered = [chain for chain in chains if chain.final.is_unanswered]
    if not unanswered:
        return chains
    reachability = _check_reachability(environment, unanswered[0].final.url, route)
    if reachability is Reachability.UNKNOWN:
        # Discard the successes too, or a site that loses half of its requests would look flawless.
        return [chain if chain.final.response and chain.final.failed else _discard(chain) for chain in chains]
    unsent = [chain for chain in unanswered if not chain.final.was_sent]
    if reachability is Reachability.REACHABLE and unsent:  # either the network has just returned, or TLS hangs
        retries = iter(retry([chain.first.url for chain in unsent]))
        return [next(retries) if chain in unsent else chain for chain in chains]
    return chains


def _discard(chain: RedirectChain) -> RedirectChain:
    result = ProbeResult(
        chain.first.url, None, UNATTRIBUTED_MESSAGE, LocalFailure.NETWORK, edge_failure=EdgeFailure.NETWORK
    )
    return RedirectChain([result])


def _check_reachability(environment: Environment, url: str, route: ProbeRoute | None) -> Reachability:
    """Test the path to the URL's server, which can take a few seconds. Concurrent callers share one test."""
    site = resolve_server(parse_endpoint(url))
    if site is None:
        return Reachability.UNKNOWN
    entry = _get_cache_entry(environment.pk, site.endpoint)
    with entry.lock:
        if time.monotonic() >= entry.expires_at:
            entry.reachability = _test_path(environment, site, route)
            seconds = DOWN_CACHE_SECONDS if entry.reachability is Reachability.DOWN else CACHE_SECONDS
            entry.expires_at = time.monotonic() + seconds
        return entry.reachability


def has_working_network(environment: Environment, route: ProbeRoute | None) -> bool:
    """Return True if the site or a control accepts a connection now. A refusal may come from a local firewall."""
    site = resolve_server(parse_endpoint(environment.public_url))
    if site is None:
        return False
    if site.scope is NetworkScope.LOOPBACK or site.connect() is Handshake.ACCEPTED:
        return True
    return _find_reachable(_list_controls(environment, site)) is not None or _fails_on_runner(route)


def has_local_packet_loss(environment: Environment, route: ProbeRoute | None) -> bool:
    """Return True if two tests in a row lose packets for which the site cannot be blamed."""
    if route and route.handles([environment.public_url]):
        return False
    site = resolve_server(parse_endpoint(environment.public_url))
    return site is not None and all(_test_path(environment, site, route) is Reachability.UNKNOWN for _ in range(2))


@lru_cache(maxsize=1024)
def _get_cache_entry(environment_id: UUID, endpoint: Endpoint) -> _CacheEntry:
    return _CacheEntry()


def _test_path(environment: Environment, site: Server, route: ProbeRoute | None) -> Reachability:
    """Compare TCP handshakes with the site and with a control. A timeout counts unless the result is UNKNOWN.

    - The site answers every handshake: REACHABLE, so the application itself hangs.
    - The site loses handshakes, and a control loses none: DOWN or LOSSY.
    - No control works, but the site's runner gets a server error, or no response on its own loopback: DOWN.
    - The site is on loopback, and there is no control: DOWN.
    - Anything else: UNKNOWN, because the portal's own network may be the cause.
    """
    if site.is_lossless():
        return Reachability.REACHABLE
    controls = _list_controls(environment, site)
    if site.scope is NetworkScope.LOOPBACK and not controls:  # no network lies in between
        return Reachability.DOWN
    control = _find_reachable(controls)
    if control is None or not control.is_lossless(CONTROL_HANDSHAKES):
        return Reachability.DOWN if _fails_on_runner(route) else Reachability.UNKNOWN
    loss = site.measure_loss()  # the network may have returned just before the control was tried
    if loss == 1:
        return Reachability.DOWN
    return Reachability.LOSSY if loss and control.is_lossless() else Reachability.UNKNOWN


def _find_reachable(controls: list[Server]) -> Server | None:
    with ThreadPoolExecutor(len(controls) or 1, thread_name_prefix="handshake") as executor:
        handshakes = zip(controls, executor.map(Server.connect, controls), strict=True)
        return next((control for control, handshake in handshakes if handshake is Handshake.ACCEPTED), None)


def _fails_on_runner(route: ProbeRoute | None) -> bool:
    """Return True if the site fails for its runner too. The runner may share the portal's machine and network."""
    endpoint = parse_endpoint(route.declared_url) if route else None
    if route is None or endpoint is None or not route.handles([route.declared_url]):
        return False
    result = probe_url(route.declared_url, route)
    if result.response:
        return result.response.status >= HTTPStatus.INTERNAL_SERVER_ERROR
    return result.is_measured and is_loopback(endpoint.host)


def _list_controls(environment: Environment, site: Server) -> list[Server]:
    """Return servers that are at least as far away as the site or, for a site on loopback, those on loopback."""
    is_local = site.scope is NetworkScope.LOOPBACK
    policies: dict[Endpoint, EgressPolicy | None] = {}
    for urls in _load_configured_urls(environment):
        endpoints = dict.fromkeys(filter(None, map(parse_endpoint, urls)))
        others = [other for other in endpoints if other != site.endpoint and is_loopback(other.host) == is_local]
        policies |= dict.fromkeys(others[:MAX_CONTROLS_PER_KIND])
    if settings.EMAIL_HOST and not is_local:
        mail_server = Endpoint(settings.EMAIL_HOST, settings.EMAIL_PORT)
        policies[mail_server] = EgressPolicy(endpoints=(mail_server,))  # the operator chose it
    with ThreadPoolExecutor(len(policies) or 1, thread_name_prefix="resolve") as executor:
        servers = executor.map(resolve_server, policies, policies.values())
        return [server for server in servers if server and server.is_control_for(site)]


def _load_configured_urls(environment: Environment) -> tuple[list[str], list[str]]:
    """Return the URLs of the organisation's direct connections, and those of its environments."""
    with _database_slots, borrow_connection():
        direct = Connection.objects.filter(organisation=environment.organisation_id, removed_at=None, runner=None)
        connection_urls = []
        for row in direct.order_by("created_at"):
            with suppress(registry.UnknownProviderError):  # its plugin was uninstalled
                provider = registry.get_provider(row.provider)
                connection_urls.append(provider.address_of(ConnectionConfig(row.base_url, row.settings, {})))
        environments = Environment.objects.active().filter(organisation=environment.organisation_id)
        return connection_urls, list(environments.order_by("created_at").values_list("public_url", flat=True))
