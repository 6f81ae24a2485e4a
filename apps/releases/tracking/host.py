"""Queries the hosting provider about an environment, with a timeout and a short-lived cache.

Read-only. A page that gets no response in time renders without it.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from uuid import UUID

from django.db.models import QuerySet
from django.utils import timezone

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from rollback_portal.sdk.capabilities.hosting import (
    HostedDeployment,
    HostedDeployments,
    LiveRelease,
    ProductionPin,
    SupportsHosting,
    SupportsLiveAndPinned,
)
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ProviderError

TIMEOUT_SECONDS = 2.5  # how long a page waits
CACHE_TTL_SECONDS = 5.0


@dataclass(frozen=True)
class HostReport:
    """The result of one query to the hosting provider.

    `deployments` maps each reference to its deployment, and `problem` explains a failed query. `is_complete` means that
    the provider has no older deployments than those listed. The data was valid at some time between `requested_at` and
    `fetched_at`.
    """

    host: str
    fetched_at: datetime
    deployments: Mapping[str, HostedDeployment] = field(default_factory=dict)
    live: LiveRelease | None = None
    pinned: ProductionPin | None = None
    problem: str = ""
    is_complete: bool = False
    requested_at: datetime = field(default_factory=timezone.now)
    min_poll_seconds: float = 0.0
    error_category: ErrorCategory | None = None  # of the failed query

    def find(self, deployment: Deployment) -> HostedDeployment | None:
        """Return the provider's entry for a deployment. Prefers the immutable ID, as a reference can be reused."""
        reference_match = self.deployments.get(deployment.reference)
        entry_lacks_id = reference_match is not None and not reference_match.immutable_id
        if not deployment.immutable_id or entry_lacks_id:  # there are no two IDs to compare
            return reference_match
        for entry in self.deployments.values():
            if entry.immutable_id == deployment.immutable_id:
                return entry
        return None

    def rejects_as_target(self, reference: str) -> bool:
        """Return True if the provider explicitly rules out this deployment as a rollback target.

        The live deployment is exempt, because providers never offer it. `is_candidate=None` means unknown.
        """
        hosted = self.deployments.get(reference)
        is_live = self.live is not None and self.live.reference == reference
        return hosted is not None and hosted.is_candidate is False and not is_live

    def is_complete_since(self, timestamp: datetime) -> bool:
        """Return True if the provider's deployment list is complete, or reaches back at least to `timestamp`."""
        if self.is_complete:
            return True
        return any(entry.created_at <= timestamp for entry in self.deployments.values() if entry.created_at)


def is_unfit(hosted: HostedDeployment) -> bool:
    """Return True if the provider reports that the deployment never served, or never did so healthily."""
    return hosted.never_healthy or hosted.served_production is False


def get_hosting_connection(environment: Environment) -> Connection | None:
    """Return the environment's hosting connection if its provider can report what it serves, else None."""
    if "connections" in getattr(environment, "_prefetched_objects_cache", {}):
        hosting_links = [link for link in environment.connections.all() if link.role == "hosting"]
    else:
        hosting_links = _fetch_hosting_links(environment.pk)
    if not hosting_links:
        return None
    connection = hosting_links[0].connection
    provider_class = type(get_provider(connection.provider))
    return connection if _supports_hosting(provider_class) else None


@compiled_query
def _fetch_hosting_links(environment_id: UUID) -> QuerySet[EnvironmentConnection]:
    return EnvironmentConnection.objects.filter(environment=environment_id, role="hosting").select_related("connection")


@cache
def _supports_hosting(provider_class: type) -> bool:
    """Cached, because a protocol check is slow and every poll and probe needs several."""
    return issubclass(provider_class, SupportsHosting)


def fetch_host_report(
    environment: Environment, *, within_seconds: float = TIMEOUT_SECONDS, refresh: bool = False
) -> HostReport | None:
    """Return the provider's current report, or None if no connection can supply one.

    An unreachable provider yields a report with `problem` set, not an exception. `refresh` bypasses the cache.
    """
    connection = get_hosting_connection(environment)
    if connection is None:
        return None
    cache_key = f"{connection.pk}:{connection.version}"
    cached = None if refresh else _cache.get(cache_key)
    if cached:
        expires_at, report = cached
        if expires_at > time.monotonic():
            return report

    provider_name = get_provider(connection.provider).name
    try:
        access = load_config(connection)
    except (DecryptionError, EncryptionKeysError) as error:
        return HostReport(provider_name, timezone.now(), problem=str(error))
    try:
        future = _get_or_start_fetch(cache_key, connection.provider, access, refresh=refresh)
        return future.result(within_seconds)
    except TimeoutError:
        return HostReport(
            provider_name, timezone.now(), problem=f"{provider_name} did not respond within {within_seconds:g}s."
        )


def fetch_live_report(environment: Environment) -> HostReport | None:
    """Return what the provider serves now, without listing deployments. Cheap enough for frequent polling."""
    connection = get_hosting_connection(environment)
    if connection is None:
        return None
    try:
        return _query_provider(connection.provider, load_config(connection), with_deployments=False)
    except (DecryptionError, EncryptionKeysError) as error:
        return HostReport(get_provider(connection.provider).name, timezone.now(), problem=str(error))


def clear_cache() -> None:
    with _lock:
        _cache.clear()


_cache: dict[str, tuple[float, HostReport]] = {}
_in_flight: dict[str, Future[HostReport]] = {}
_lock = threading.Lock()


def _get_or_start_fetch(
    cache_key: str, provider_slug: str, access: ConnectionConfig, *, refresh: bool
) -> Future[HostReport]:
    """Return the in-flight query or start one. It runs in a daemon thread, so a hung provider cannot delay shutdown."""
    with _lock:
        pending = _in_flight.get(cache_key)
        if pending and not refresh:
            return pending
        future: Future[HostReport] = Future()
        thread_args = (cache_key, provider_slug, access, future)
        threading.Thread(target=_run_fetch, args=thread_args, daemon=True, name="ask host").start()
        # Register it only after `start()` succeeds, or later callers would wait on a future that never resolves.
        _in_flight[cache_key] = future
    return future


def _run_fetch(key: str, slug: str, access: ConnectionConfig, future: Future[HostReport]) -> None:
    """Query the provider and resolve `future`. The report is cached unless a newer query has started."""
    try:
        report = _query_provider(slug, access)
    except BaseException as error:  # any failure must resolve the future, because callers are waiting on it
        with _lock:
            _finish_fetch(key, future)
        future.set_exception(error)
        return
    with _lock:
        is_latest = _finish_fetch(key, future)
        if is_latest:
            _cache[key] = (time.monotonic() + CACHE_TTL_SECONDS, report)
    future.set_result(report)


def _finish_fetch(cache_key: str, future: Future[HostReport]) -> bool:
    """Unregister the query and return True, unless a newer one has replaced it. The caller must hold `_lock`."""
    is_latest = _in_flight.get(cache_key) is future
    if is_latest:
        del _in_flight[cache_key]
    return is_latest


def _query_provider(provider_slug: str, access: ConnectionConfig, *, with_deployments: bool = True) -> HostReport:
    """Ask the hosting provider what is live, what is deployed, and whether production is pinned to a release.

    A ProviderError is returned as the report's `problem`.
    """
    hosting = get_provider(provider_slug)
    requested_at = timezone.now()
    assert isinstance(hosting, SupportsHosting)
    try:
        history = hosting.deployments(access) if with_deployments else HostedDeployments((), is_complete=False)
        # Some providers can answer both questions with one request.
        live_and_pinned = hosting.live_and_pinned(access) if isinstance(hosting, SupportsLiveAndPinned) else None
        if live_and_pinned:
            live, pinned = live_and_pinned
        else:
            live = hosting.live(access)
            pinned = hosting.pinned(access)
    except ProviderError as error:
        return HostReport(hosting.name, timezone.now(), problem=str(error), error_category=error.category)

    # Prefer a list from the same read as the live release: some providers may reassign a reference between two reads.
    deployments = live.deployments or history.deployments
    by_reference = {reference: deployment for deployment in deployments for reference in deployment.references}
    return HostReport(
        hosting.name,
        timezone.now(),
        deployments=by_reference,
        live=live,
        pinned=pinned,
        is_complete=history.is_complete,
        requested_at=requested_at,
        min_poll_seconds=hosting.min_poll_seconds,
    )
