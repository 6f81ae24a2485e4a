"""Look whether an installation is sound, and say in sentences what is not."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from dataclasses import dataclass

import redis
from django.conf import settings
from django.db import DatabaseError, connection
from django.db.migrations.executor import MigrationExecutor
from django.utils import timezone

from apps.accounts.people.invitations import mail_is_set_up
from apps.checks.pace import paces
from apps.demo import people
from apps.providers import registry
from apps.providers.connections import credentials, key_rotation
from apps.rollbacks.engine import known_keys, shared_settings
from apps.rollbacks.engine.worker import alive, workers_alive
from apps.timeline.anchors import webhooks, writer
from apps.timeline.audit import daily_check
from apps.timeline.clock import database_now
from apps.timeline.database_errors import is_connection_error, log_database_error
from rollback_portal import disk
from rollback_portal.database_version import major_version, version_error
from rollback_portal.direct_database import why_pooled
from rollback_portal.distribution import called
from rollback_portal.health import broker

logger = logging.getLogger(__name__)

OK, WARNING, ERROR = "ok", "warning", "error"
MUST_BE_ON = ("fsync", "synchronous_commit", "full_page_writes")
ANCHORED_WITHIN_SECONDS = 120
CLOCKS_APART_SECONDS = 5
FULL_BYTES, FILLING_BYTES = 32_000_000, 1_000_000_000  # Postgres writes its log in files of 16 MB
NAMED = 10  # of the secrets that cannot be opened


@dataclass(frozen=True)
class Finding:
    """One thing looked at."""

    level: str
    text: str


def examine() -> Iterator[Finding]:
    """Yield what is found, the database first."""
    if pooled := why_pooled():
        yield Finding(ERROR, f"DATABASE_URL: {pooled}")
    try:
        yield from _database_checks()
    except DatabaseError as error:
        if is_connection_error(error):
            yield Finding(ERROR, f"Postgres cannot be asked: {error}. Nothing can run until it answers.")
        else:
            log_database_error(logger, error, "Checking the database")
            yield Finding(ERROR, f"A query failed, so the remaining database checks were skipped: {error}")
    yield from _disk()
    yield from _webhooks()
    yield from _broker()
    yield from _check_plugins()
    yield from _settings()


def _database_checks() -> Iterator[Finding]:
    if message := version_error(major_version()):
        yield Finding(ERROR, message)
        return
    yield from _database()
    yield from _roles()
    yield from _migrations()
    yield worker()
    yield from _probe()
    yield from _machines()
    yield from _demo()
    yield from _record()
    yield from _keys()


def worker() -> Finding:
    """Say whether a worker is alive."""
    if number := workers_alive():
        return Finding(OK, f"{number} worker{'s' if number > 1 else ''} alive.")
    return Finding(ERROR, "No worker has beaten for 15 seconds: approved rollbacks wait. Start a worker.")


def _probe() -> Iterator[Finding]:
    """Whether addresses are asked from outside as often as is set."""
    found = list(paces().values())
    slow = [pace for pace in found if not pace.is_kept]
    if slow:
        worst = max(slow, key=lambda pace: pace.measured / pace.wanted)
        yield Finding(
            WARNING,
            f"The outside probe asks {len(slow)} of {len(found)} environments too seldom: one every "
            f"{worst.measured:.0f} s instead of every {worst.wanted:.0f} s. Start another worker, or probe less often.",
        )
    elif found:
        yield Finding(OK, "The outside probe keeps its pace.")


def _database() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        cursor.execute("SHOW server_version")
        yield Finding(OK, f"Postgres {cursor.fetchone()[0]}.")
        apart = abs((timezone.now() - database_now()).total_seconds())
        if apart > CLOCKS_APART_SECONDS:
            yield Finding(
                WARNING,
                f"The clock of this machine and that of Postgres are {apart:.0f} seconds apart: codes of authenticator "
                "apps may be refused, and times look wrong. Let NTP set both.",
            )
        for name in MUST_BE_ON:
            cursor.execute("SELECT current_setting(%s)", [name])
            if cursor.fetchone()[0] == "off":
                yield Finding(ERROR, f"{name} is off: a crash of Postgres can lose what was acknowledged. Turn it on.")


def _roles() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT pg_get_userbyid(relowner) = current_user, current_setting('is_superuser') = 'on' "
            "FROM pg_class WHERE oid = 'timeline_event'::regclass"
        )
        owns, superuser = cursor.fetchone()
    if owns or superuser:
        yield Finding(
            WARNING,
            "The application signs in to Postgres as the owner of its tables, so the record is append-only by custom "
            "alone. Give DATABASE_OWNER_URL for migrations and another role in DATABASE_URL.",
        )
    else:
        yield Finding(OK, "The application's role owns nothing and cannot change the record.")


def _migrations() -> Iterator[Finding]:
    executor = MigrationExecutor(connection)
    missing = executor.migration_plan(executor.loader.graph.leaf_nodes())
    if missing:
        yield Finding(ERROR, f"{len(missing)} migrations have not run. Run `{called('portal prepare')}`.")
    else:
        yield Finding(OK, "Every migration has run.")


def _machines() -> Iterator[Finding]:
    for machine, names in shared_settings.differing(list(alive())).items():
        yield Finding(
            WARNING,
            f"The worker on {machine} has another {', '.join(names)} than this machine. Give all of them the same.",
        )


def _demo() -> Iterator[Finding]:
    if not people.is_demo():
        return
    if settings.MODE == "demo":
        yield Finding(WARNING, "This is a demonstration: its sign-ins are shown to everybody. Keep nothing real in it.")
    else:
        yield Finding(
            ERROR,
            "People of a demonstration can sign in here, with a password that every visitor was shown. "
            f"Run `{called('portal retire-demo')}`.",
        )


def _record() -> Iterator[Finding]:
    """The record as it was anchored outside, and as it was when it was verified last."""
    try:
        yield from _anchors()
    except OSError as trouble:
        yield Finding(
            WARNING,
            f"The anchors in {settings.ANCHOR_FILE} cannot be read ({trouble.strerror}). Rollbacks go on. Until this "
            "is repaired, the record is not anchored, and a database restored from a backup may not be recognised.",
        )
    verdict = daily_check.newest()
    if verdict and verdict.faults:
        yield from (Finding(ERROR, f"Verified {verdict.at}: {sentence}") for sentence in verdict.faults)
    elif verdict:
        yield Finding(OK, f"The record was whole at {verdict.at}: {verdict.records} entries verified.")


def _anchors() -> Iterator[Finding]:
    newest = writer.newest_anchors()
    broken = [anchor for anchor in newest.values() if not writer.lies_on_chain(anchor)]
    for anchor in broken:
        yield Finding(
            ERROR,
            f"The record of {anchor.slug} does not hold number {anchor.seq} as it was anchored at {anchor.at}: it was "
            f"rewritten, or restored from an older copy. Run {called('portal audit verify')}.",
        )
    since = writer.waiting_since()
    if since and (database_now() - since).total_seconds() > ANCHORED_WITHIN_SECONDS:
        yield Finding(
            WARNING,
            f"What was recorded since {since:%Y-%m-%d %H:%M} UTC is not anchored in {settings.ANCHOR_FILE}. "
            "A worker writes it; its log says what stands in the way.",
        )
    elif newest and not broken:
        yield Finding(OK, f"The record is anchored in {settings.ANCHOR_FILE}.")


def _disk() -> Iterator[Finding]:
    """A full disk still lets everything be read, so nothing else here would tell of it."""
    if (free := disk.free_bytes()) is None:
        return
    left = f"{free // 1_000_000:,} MB are free in {settings.DATA_DIR}"
    if free < FULL_BYTES:
        yield Finding(ERROR, f"Only {left}: what is kept there cannot be written any more. Make room.")
    elif free < FILLING_BYTES:
        yield Finding(WARNING, f"Only {left}. Make room before it is full.")
    else:
        yield Finding(OK, f"{left}.")


def _webhooks() -> Iterator[Finding]:
    for url in settings.ANCHOR_WEBHOOKS:
        standing = webhooks.standing_of(url)
        if standing.trouble:
            yield Finding(WARNING, f"Anchors wait since {standing.since}: {standing.trouble} It is tried again.")
        elif standing.taken_at:
            yield Finding(OK, f"{standing.host} took the newest anchors at {standing.taken_at}.")


def _keys() -> Iterator[Finding]:
    """Whether this machine has the keys of the others, and opens what is stored; nothing of it is printed."""
    try:
        known_keys.demand()
    except known_keys.OtherKeys as other:
        yield Finding(ERROR, str(other))
    try:
        credentials.seal("", "doctor")  # asks for a key also where nothing is stored yet
        found = key_rotation.standing()
    except credentials.KeysMissing as missing:
        yield Finding(ERROR, str(missing))
        return
    opened = found.newest + found.older
    if found.lost:
        names = ", ".join(found.lost[:NAMED]) + (" and others" if len(found.lost) > NAMED else "")
        yield Finding(
            ERROR,
            f"{len(found.lost)} of {opened + len(found.lost)} stored secrets cannot be opened with ENCRYPTION_KEYS: "
            f"{names}. Put their key back, or enter them again.",
        )
    else:
        yield Finding(OK, f"Everything that is stored sealed can be opened ({opened}).")
    if found.older:
        yield Finding(
            WARNING,
            f"{found.older} stored secrets still need an older key of ENCRYPTION_KEYS. "
            f"Run `{called('portal reseal')}`, then take the old key away.",
        )
    elif len(settings.ENCRYPTION_KEYS) > 1 and not found.lost:
        yield Finding(OK, "Nothing needs the older keys of ENCRYPTION_KEYS: they can be taken away.")


def _broker() -> Iterator[Finding]:
    if broker() == "down":
        yield Finding(WARNING, "The broker is away. Rollbacks still run: every worker polls Postgres.")
        return
    client = redis.Redis.from_url(settings.REDIS_URL, socket_timeout=2)
    about = client.info("server")
    policy = client.info("memory").get("maxmemory_policy", "noeviction")
    yield Finding(
        OK, f"{about.get('server_name', 'redis').capitalize()} {about.get('valkey_version', about['redis_version'])}."
    )
    if policy != "noeviction":
        yield Finding(WARNING, f"The broker evicts ({policy}). Set maxmemory-policy to noeviction.")


def _check_plugins() -> Iterator[Finding]:
    for slug, error in registry.load_plugins().errors.items():
        yield Finding(
            ERROR, f"The provider plugin {slug} failed to load and is unavailable. Fix or uninstall it. {error}"
        )


def _settings() -> Iterator[Finding]:
    if not mail_is_set_up():
        yield Finding(
            WARNING, "Mail does not leave this machine: people are told in chats and on devices only. Set EMAIL_URL."
        )
    if settings.DEBUG:
        yield Finding(WARNING, "DEBUG is on: error pages show the code. Turn it off outside development.")
    if not settings.SECURE:
        yield Finding(WARNING, f"BASE_URL is {settings.BASE_URL}: without https, sign-ins can be read on the way.")
