"""Keeps a socket open for every connection configured for one, and processes the events it receives."""

from __future__ import annotations

import logging
import threading
import time
from uuid import UUID

from django.db import DatabaseError, connections
from django.db.models import QuerySet

from apps.core.compiled_queries import compiled_query
from apps.core.database_errors import log_database_error
from apps.providers import registry
from apps.providers.connections import credentials, webhooks
from apps.providers.encryption import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.providers.runners.job_waiter import borrow_connection
from rollback_portal.sdk.capabilities.inbound_events import ShouldContinue, SupportsSocketEvents
from rollback_portal.sdk.contract import ProviderError

logger = logging.getLogger(__name__)

POLL_INTERVAL_SECONDS = 10.0  # delay until new connections or credentials are noticed
MIN_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS = 1.0, 60.0


def run_listeners(stop_event: threading.Event) -> None:
    """Run one listener thread per connection until `stop_event` is set.

    Safe to run in several processes, because deliveries are deduplicated.
    """
    threads: dict[UUID, threading.Thread] = {}
    while not stop_event.is_set():
        for pk in _list_socket_connection_ids():
            if pk not in threads or not threads[pk].is_alive():
                threads[pk] = threading.Thread(
                    target=_listen_with_backoff, args=(pk, stop_event), daemon=True, name=f"line-{pk}"
                )
                threads[pk].start()
        connections.close_all()
        stop_event.wait(POLL_INTERVAL_SECONDS)
    for thread in threads.values():
        thread.join()


def _list_socket_connection_ids() -> list[UUID]:
    """Return the IDs of connections configured for a socket, or an empty list if Postgres is unavailable."""
    slugs = [provider.slug for provider in registry.list_providers() if isinstance(provider, SupportsSocketEvents)]
    try:
        return [
            connection.pk
            for connection in Connection.objects.filter(provider__in=slugs, removed_at=None)
            if is_socket_configured(connection)
        ]
    except DatabaseError as error:
        log_database_error(logger, error, "Listing socket connections")
        return []


def is_socket_configured(connection: Connection) -> bool:
    """Return whether the provider supports sockets and the connection has the credentials for one."""
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsSocketEvents):
        return False
    try:
        config = credentials.load_offline_config(connection)
        return bool(provider.has_line(config))  # "line" is the SDK's name for the socket
    except (DecryptionError, EncryptionKeysError) as error:
        logger.warning("Could not determine whether connection %s uses a socket: %s", connection.pk, error)
        return False


def _listen_with_backoff(pk: UUID, stop_event: threading.Event) -> None:
    """Keep a connection's socket open while it is needed, reconnecting with exponential backoff."""
    backoff = MIN_BACKOFF_SECONDS
    try:
        while not stop_event.is_set():
            started_at = time.monotonic()
            try:
                is_still_needed = _listen_once(pk, stop_event)
                if not is_still_needed:
                    return
            except (ProviderError, DecryptionError, EncryptionKeysError) as error:
                logger.warning("Socket error on connection %s: %s", pk, error)
            was_stable = time.monotonic() - started_at > MAX_BACKOFF_SECONDS
            if was_stable:
                backoff = MIN_BACKOFF_SECONDS
            stop_event.wait(backoff)
            backoff = min(2 * backoff, MAX_BACKOFF_SECONDS)
    finally:
        connections.close_all()


def _listen_once(pk: UUID, stop_event: threading.Event) -> bool:
    """Listen until the socket closes. Return False if the connection no longer needs one."""
    with borrow_connection():  # a socket stays open for hours, and must not hold a pooled connection meanwhile
        connection = Connection.objects.filter(pk=pk).first()
        if connection is None:
            return False
        provider = registry.get_provider(connection.provider)
        if not isinstance(provider, SupportsSocketEvents):
            return False
        config = credentials.load_config(connection)
    has_socket_credentials = provider.has_line(config)
    if not has_socket_credentials:
        return False

    @borrow_connection()
    def handle_delivery(body: bytes) -> str | None:
        try:
            return webhooks.receive_from_socket(connection, body).reply
        except webhooks.InvalidPayloadError:
            logger.warning("Could not parse a socket payload on connection %s; the raw payload was stored.", pk)
            return None

    provider.listen(config, handle_delivery, _build_continue_check(connection, stop_event))
    return True


def _build_continue_check(connection: Connection, stop_event: threading.Event) -> ShouldContinue:
    """Return a callback that is True until shutdown or until the connection's version changes.

    The adapter may call it from a thread of its own, which would never return its database connection to the pool.
    """
    checked_at = time.monotonic()
    is_unchanged = True

    def should_continue() -> bool:
        nonlocal checked_at, is_unchanged
        if time.monotonic() - checked_at > POLL_INTERVAL_SECONDS:
            checked_at = time.monotonic()
            try:
                with borrow_connection():
                    is_unchanged = connection.version in _fetch_version(connection.pk)
            except DatabaseError as error:  # keep the socket open, and check again after the next interval
                log_database_error(logger, error, f"Checking socket connection {connection.pk}")
        return is_unchanged and not stop_event.is_set()

    return should_continue


@compiled_query
def _fetch_version(connection_id: UUID) -> QuerySet[Connection, int]:
    return Connection.objects.filter(pk=connection_id).values_list("version", flat=True)
