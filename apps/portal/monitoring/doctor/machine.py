"""Checks of this machine's disk, broker, plugins and settings."""

from __future__ import annotations

from collections.abc import Iterator

import redis
from django.conf import settings

from apps.people.users.invitations import is_email_configured
from apps.portal.monitoring import disk
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from apps.portal.monitoring.health import get_broker_status
from apps.providers import registry


def check_disk_space() -> Iterator[Finding]:
    """Check free space explicitly: reads still work on a full disk, so no other check would notice."""
    if not disk.is_database_embedded():
        yield Finding(
            WARNING,
            "Free space on the database server is unknown, because its disk is not visible from here. The workers' "
            "self-test reports that disk only once it is full, so monitor it separately.",
        )
    free_space = disk.get_free_bytes()
    if free_space is None:
        return
    free_megabytes = free_space // 1_000_000
    summary = f"{free_megabytes:,} MB free in {settings.DATA_DIR}"
    if free_space < disk.MIN_FREE_BYTES:
        yield Finding(ERROR, f"Only {summary}. Data can no longer be written. Free up disk space.")
    elif free_space < disk.WARNING_FREE_BYTES:
        yield Finding(WARNING, f"Only {summary}. Free up disk space soon.")
    else:
        yield Finding(OK, f"{summary}.")


def check_broker() -> Iterator[Finding]:
    if get_broker_status() == "down":
        yield Finding(WARNING, "The broker is unreachable. Rollbacks still run because workers poll Postgres.")
        return
    client = redis.Redis.from_url(settings.REDIS_URL, socket_timeout=2)
    server_info = client.info("server")
    policy = client.info("memory").get("maxmemory_policy", "noeviction")
    server_name = server_info.get("server_name", "redis").capitalize()
    server_version = server_info.get("valkey_version", server_info["redis_version"])
    yield Finding(OK, f"{server_name} {server_version}.")
    if policy != "noeviction":
        yield Finding(WARNING, f"The broker's eviction policy is {policy}. Set maxmemory-policy to noeviction.")


def check_plugins() -> Iterator[Finding]:
    for slug, error in registry.load_plugins().errors.items():
        yield Finding(
            ERROR, f"The provider plugin {slug} failed to load and is unavailable. Fix or uninstall it. {error}"
        )


def check_settings() -> Iterator[Finding]:
    if not is_email_configured():
        yield Finding(
            WARNING, "Email is not configured, so only chat and push notifications are delivered. Set EMAIL_URL."
        )
    if settings.DEBUG:
        yield Finding(WARNING, "DEBUG is on, so error pages expose source code. Turn it off outside development.")
    if not settings.SECURE:
        yield Finding(WARNING, f"BASE_URL ({settings.BASE_URL}) does not use HTTPS, so credentials can be intercepted.")
