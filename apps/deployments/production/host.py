"""What the hosting provider says of an environment: asked with a deadline, remembered for a few seconds.

A page asks this and goes on without an answer when there is none in time. Reads only.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from datetime import datetime

from django.utils import timezone

from apps.deployments.models import Environment
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.providers.registry import provider
from rollback_portal.sdk.capabilities.hosting import (
    HostedDeployment,
    HostedDeployments,
    Hosting,
    Live,
    Pinned,
    TellingBoth,
)
from rollback_portal.sdk.contract import Access, ProviderError

PATIENCE_SECONDS = 2.5  # how long a page waits
REMEMBER_SECONDS = 5.0


@dataclass(frozen=True)
class HostSays:
    """One look at the host: `listed` maps every reference to its deployment, `problem` says why it has no answer.

    `whole`: the host has no older deployments than those listed. What it says held at some time between `asked_at` and
    `at`.
    """

    host: str
    at: datetime
    listed: Mapping[str, HostedDeployment] = field(default_factory=dict)
    live: Live | None = None
    pinned: Pinned | None = None
    problem: str = ""
    whole: bool = False
    asked_at: datetime = field(default_factory=timezone.now)

    def refuses(self, reference: str) -> bool:
        """Say whether the host does not offer this deployment for a rollback; of what it serves it never does."""
        hosted = self.listed.get(reference)
        serves = self.live is not None and self.live.reference == reference
        return hosted is not None and hosted.is_candidate is False and not serves

    def knows_all_since(self, moment: datetime) -> bool:
        """Say whether a deployment made at `moment` would have to be in the list."""
        oldest = min((one.created_at for one in self.listed.values() if one.created_at), default=None)
        return self.whole or (oldest is not None and oldest <= moment)


def host_of(environment: Environment) -> Connection | None:
    """Return the connection that serves the environment, when its provider can tell what it serves."""
    roles = [one for one in environment.connections.all() if one.role == "hosting"]
    if roles and isinstance(provider(roles[0].connection.provider), Hosting):
        return roles[0].connection
    return None


def ask_host(
    environment: Environment, *, within_seconds: float = PATIENCE_SECONDS, anew: bool = False
) -> HostSays | None:
    """Return what the host says now, or None where no connection can tell. Raises nothing when it is away.

    `anew`: what it said a few seconds ago is not enough, because something may have changed since.
    """
    connection = host_of(environment)
    if connection is None:
        return None
    key = f"{connection.pk}:{connection.version}"
    if not anew and (known := _remembered.get(key)) and known[0] > time.monotonic():
        return known[1]
    name = provider(connection.provider).name
    try:
        access = credentials.access(connection)
    except (credentials.SealBroken, credentials.KeysMissing) as error:
        return HostSays(name, timezone.now(), problem=str(error))
    try:
        return _asking(key, connection.provider, access, anew=anew).result(within_seconds)
    except TimeoutError:
        return HostSays(name, timezone.now(), problem=f"{name} did not answer within {within_seconds:g} s.")


def ask_what_is_live(environment: Environment) -> HostSays | None:
    """Return what the host serves now, without its list of deployments: the short question, for often."""
    connection = host_of(environment)
    if connection is None:
        return None
    try:
        return _look(connection.provider, credentials.access(connection), listing=False)
    except (credentials.SealBroken, credentials.KeysMissing) as error:
        return HostSays(provider(connection.provider).name, timezone.now(), problem=str(error))


def forget() -> None:
    """Ask again next time, whatever is remembered."""
    with _lock:
        _remembered.clear()


_remembered: dict[str, tuple[float, HostSays]] = {}
_under_way: dict[str, Future[HostSays]] = {}
_lock = threading.Lock()


def _asking(key: str, slug: str, access: Access, *, anew: bool) -> Future[HostSays]:
    """Return the question under way, or ask in a daemon thread: a host that hangs must not delay a stop."""
    with _lock:
        if (under_way := _under_way.get(key)) and not anew:
            return under_way
        answer: Future[HostSays] = Future()
        _under_way[key] = answer
    threading.Thread(target=_ask, args=(key, slug, access, answer), daemon=True, name="ask host").start()
    return answer


def _ask(key: str, slug: str, access: Access, answer: Future[HostSays]) -> None:
    try:
        said = _look(slug, access)
    except BaseException as error:
        with _lock:
            _end(key, answer)
        answer.set_exception(error)
        return
    with _lock:
        if _end(key, answer):
            _remembered[key] = (time.monotonic() + REMEMBER_SECONDS, said)
    answer.set_result(said)


def _end(key: str, answer: Future[HostSays]) -> bool:
    """Say whether no newer question is under way; the caller holds the lock."""
    newest = _under_way.get(key) is answer
    if newest:
        del _under_way[key]
    return newest


def _look(slug: str, access: Access, *, listing: bool = True) -> HostSays:
    host, asked_at = provider(slug), timezone.now()
    assert isinstance(host, Hosting)
    try:
        deployments = host.deployments(access) if listing else HostedDeployments((), whole=False)
        both = host.live_and_pinned(access) if isinstance(host, TellingBoth) else None
        live, pinned = both or (host.live(access), host.pinned(access))
    except ProviderError as error:
        return HostSays(host.name, timezone.now(), problem=str(error))
    listed = {name: one for one in deployments.found for name in one.references}
    return HostSays(host.name, timezone.now(), listed, live, pinned, whole=deployments.whole, asked_at=asked_at)
