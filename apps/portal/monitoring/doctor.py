"""Health checks of an installation, reported as human-readable findings."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from dataclasses import dataclass

import psycopg
import redis
from django.conf import settings
from django.db import DatabaseError, connection
from django.db.migrations.executor import MigrationExecutor
from django.db.models import Sum
from django.utils import timezone
from psycopg.conninfo import make_conninfo

from apps.accounts.models import Organisation
from apps.approvals.baseline.unreviewed import list_unconfirmed_waivers
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.checks.probe_interval import measure_intervals
from apps.core.clock import database_now, format_timestamp
from apps.core.database_errors import is_connection_error, log_database_error
from apps.demo import people
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.models import ChannelFailure
from apps.people.users.invitations import is_email_configured
from apps.portal.database.functions import list_missing_functions
from apps.portal.database.pooler_check import detect_pooler
from apps.portal.database.version import major_version, version_error
from apps.portal.monitoring import disk
from apps.portal.monitoring.engine_status import EngineStatus, load_engine_status
from apps.portal.monitoring.health import get_broker_status
from apps.providers import registry
from apps.providers.connections import key_rotation
from apps.providers.encryption import EncryptionKeysError, encrypt
from apps.rollbacks.engine import known_keys, restore_guard, shared_settings, task_health
from apps.rollbacks.engine.self_test import WorkerStatus
from apps.rollbacks.engine.worker import get_live_workers
from apps.timeline.anchors import signatures, webhooks, writer
from apps.timeline.audit import daily_check
from apps.timeline.models import ChainHead, FailedEvent
from rollback_portal.distribution import format_command

logger = logging.getLogger(__name__)

OK, WARNING, ERROR = "ok", "warning", "error"
DURABILITY_SETTINGS = ("fsync", "synchronous_commit", "full_page_writes")
MAX_ANCHOR_LAG_SECONDS = 120
MAX_CLOCK_SKEW_SECONDS = 5
DISK_WARNING_BYTES = 1_000_000_000
MAX_VERIFIED_ENTRIES = 50_000  # a longer audit log is left to the daily verification
MAX_LISTED_SECRETS = 10  # of those that cannot be decrypted
WORKER_PROBLEMS = {
    WorkerStatus.STARTING: "has not finished its first self-test.",
    WorkerStatus.STUCK: "has a heartbeat, but its execution threads are stuck or all busy.",
    WorkerStatus.SCHEMA_EPOCH_MISMATCH: "has the wrong schema epoch. Run the version that migrated the database.",
    WorkerStatus.DISK_FULL: "cannot write, because the database disk is full. Free up space on the database server.",
    WorkerStatus.FAILED: "failed its self-test. The error is in the worker's log.",
}


@dataclass(frozen=True)
class Finding:
    """The result of one check."""

    level: str
    text: str


def run_checks() -> Iterator[Finding]:
    """Yield the findings of all checks, database checks first."""
    if pooler_problem := detect_pooler():
        yield Finding(ERROR, f"DATABASE_URL: {pooler_problem}")
    try:
        yield from _database_checks()
    except DatabaseError as error:
        if is_connection_error(error):
            yield _describe_connection_error(error)
        else:
            log_database_error(logger, error, "Checking the database")
            yield Finding(ERROR, f"A query failed, so the remaining database checks were skipped: {error}")
    yield from _check_disk_space()
    yield from _check_anchor_webhooks()
    yield from _check_broker()
    yield from _check_plugins()
    yield from _check_settings()


def _describe_connection_error(error: DatabaseError) -> Finding:
    """Tell a rejected sign-in from an outage. Such errors have no SQLSTATE, so this pings the server."""
    params = connection.get_connection_params()
    param_names = ("host", "port", "user", "dbname", "sslmode", "connect_timeout")
    ping_params = {name: params[name] for name in param_names if params.get(name)}
    conninfo = make_conninfo(**ping_params)
    ping_result = psycopg.pq.PGconn.ping(conninfo.encode())
    if ping_result == psycopg.pq.Ping.OK:
        return Finding(
            ERROR,
            f"Postgres is running but rejected the connection: {error}. Check the user, password and database "
            "name in DATABASE_URL, and the server's access rules and connection limit.",
        )
    return Finding(ERROR, f"Cannot connect to Postgres: {error}. Nothing can run until the database is reachable.")


def _database_checks() -> Iterator[Finding]:
    if message := version_error(major_version()):
        yield Finding(ERROR, message)
        return
    yield from _check_database()
    yield from _check_database_role()
    migrations_finding = _check_migrations()
    yield migrations_finding
    if migrations_finding.level == ERROR:  # the other checks would query columns that do not exist yet
        return
    status = load_engine_status()
    yield from _check_writes(status)
    yield from _check_freezes(status)
    yield from check_workers(status)
    yield from check_periodic_tasks(status)
    yield from check_event_handlers()
    yield from _check_probe_rate()
    yield from _check_worker_settings()
    yield from _check_demo_accounts()
    yield from _check_waivers()
    yield from check_channels()
    yield from _check_audit_log()
    yield from _check_encryption_keys()


def _check_writes(status: EngineStatus) -> Iterator[Finding]:
    if status.is_read_only:
        yield Finding(
            ERROR,
            "The database is read-only, so nothing can be approved or run. Point DATABASE_URL at the primary, "
            "promote this standby, or turn off default_transaction_read_only.",
        )


def _check_freezes(status: EngineStatus) -> Iterator[Finding]:
    if status.restore_freeze_count:
        slugs = restore_guard.get_restore_freezes().values_list("organisation__slug", flat=True)
        organisations = ", ".join(sorted(set(slugs)))
        yield Finding(
            ERROR,
            f"Rollbacks are frozen after a database restore or failover in: {organisations}. Compare recent runs "
            f"with your providers, then lift the freeze in the portal or with `{format_command('portal unfreeze')} "
            "--all`.",
        )
    if status.user_freeze_count:
        yield Finding(
            WARNING, f"Rollback freezes set by users: {status.user_freeze_count}. Runs in their scope will wait."
        )
    if not status.restore_freeze_count and not status.user_freeze_count:
        yield Finding(OK, "Rollbacks are not frozen.")


def check_workers(status: EngineStatus) -> Iterator[Finding]:
    """Report the workers' self-tests. A failing worker is an error only if no other worker is healthy."""
    if not status.workers:
        yield Finding(
            ERROR,
            "No worker heartbeat in the last 15 seconds. Approved rollbacks will not run until you start a worker.",
        )
    healthy_count = status.healthy_worker_count
    if healthy_count:
        noun = "worker" if healthy_count == 1 else "workers"
        yield Finding(
            OK, f"{healthy_count} {noun} running. The self-test passed {status.self_test_age_seconds:.0f}s ago."
        )
    problem_level = WARNING if healthy_count else ERROR
    for worker, worker_status in status.workers.items():
        if worker_status != WorkerStatus.OK:
            machine, _, _ = worker.owner.partition("|")  # the owner ID starts with the machine's name
            yield Finding(problem_level, f"A worker on {machine} {WORKER_PROBLEMS[worker_status]}")


def check_periodic_tasks(status: EngineStatus) -> Iterator[Finding]:
    """Report the periodic tasks that keep failing.

    A task that fails only on some of its items is a warning, not an error, because it still processes the others.
    """
    failing_tasks = task_health.list_failing_tasks(status.workers)
    for task in failing_tasks:
        summary = f"The periodic task “{task.name}” has been failing since {task.since} with {task.error_type}"
        if task.item:  # the oldest failing item; empty if the whole task fails
            yield Finding(
                WARNING,
                f"{summary}. Failing items: {task.failure_count}. Search the worker's log for the oldest, "
                f"“{task.item}”.",
            )
        else:
            yield Finding(ERROR, f"{summary}. The error is in the worker's log.")
    if status.workers and not failing_tasks:
        yield Finding(OK, "No periodic task is failing.")


def check_event_handlers() -> Iterator[Finding]:
    """Report each handler that has failed events. It still handles the other events."""
    failures = list(FailedEvent.objects.order_by("handler", "first_failed_at").distinct("handler"))
    for oldest in failures:
        yield Finding(
            WARNING,
            f"The event handler “{oldest.handler}” has been failing since {format_timestamp(oldest.first_failed_at)} "
            f"with {oldest.error_type}. Events awaiting a retry: "
            f"{FailedEvent.objects.filter(handler=oldest.handler).count()}. Search the logs for the oldest, "
            f"{oldest.event_id}.",
        )
    if not failures:
        yield Finding(OK, "No event handler is failing.")


def _check_probe_rate() -> Iterator[Finding]:
    """Check that the external probe runs at its configured interval."""
    rates = list(measure_intervals().values())
    slow_rates = [rate for rate in rates if not rate.is_on_schedule]
    if slow_rates:
        worst = max(slow_rates, key=lambda rate: rate.actual_seconds / rate.configured_seconds)
        yield Finding(
            WARNING,
            f"Synthetic checks are behind schedule in {len(slow_rates)} of {len(rates)} environments (worst: "
            f"every {worst.actual_seconds:.0f}s instead of every {worst.configured_seconds:.0f}s). Start "
            "another worker or increase the check interval.",
        )
    elif rates:
        yield Finding(OK, "Synthetic checks are on schedule.")


def _check_database() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        cursor.execute("SHOW server_version")
        (server_version,) = cursor.fetchone()
        yield Finding(OK, f"Postgres {server_version}.")
        clock_skew = timezone.now() - database_now()
        skew_seconds = abs(clock_skew.total_seconds())
        if skew_seconds > MAX_CLOCK_SKEW_SECONDS:
            yield Finding(
                WARNING,
                f"Clock skew between this machine and Postgres is {skew_seconds:.0f} seconds. Authenticator "
                "codes may be rejected and timestamps may be wrong. Synchronise both clocks with NTP.",
            )
        for name in DURABILITY_SETTINGS:
            cursor.execute("SELECT current_setting(%s)", [name])
            (value,) = cursor.fetchone()
            if value == "off":
                yield Finding(ERROR, f"{name} is off, so a Postgres crash can lose committed data. Turn it on.")


def _check_database_role() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        # timeline_event is the audit log's table.
        cursor.execute(
            "SELECT pg_get_userbyid(relowner) = current_user, current_setting('is_superuser') = 'on' "
            "FROM pg_class WHERE oid = 'timeline_event'::regclass"
        )
        is_owner, is_superuser = cursor.fetchone()
    if is_owner or is_superuser:
        yield Finding(
            WARNING,
            "The application connects to Postgres as the table owner or a superuser, so the database "
            "cannot enforce an append-only audit log. Set DATABASE_OWNER_URL for migrations and use a "
            "separate role in DATABASE_URL.",
        )
    else:
        yield Finding(OK, "The application's database role owns no tables and cannot modify the audit log.")


def _check_migrations() -> Finding:
    executor = MigrationExecutor(connection)
    unapplied = executor.migration_plan(executor.loader.graph.leaf_nodes())
    if unapplied:
        return Finding(ERROR, f"Unapplied migrations: {len(unapplied)}. Run `{format_command('portal prepare')}`.")
    if missing := list_missing_functions(connection.alias):
        return Finding(ERROR, f"Missing database functions: {len(missing)}. Run `{format_command('portal prepare')}`.")
    return Finding(OK, "All migrations are applied.")


def _check_worker_settings() -> Iterator[Finding]:
    mismatches_by_machine = shared_settings.find_mismatches(list(get_live_workers()))
    for machine, names in mismatches_by_machine.items():
        yield Finding(
            WARNING,
            f"Settings on worker {machine} differ from this machine: {', '.join(names)}. Use the same values "
            "on all machines.",
        )


def _check_demo_accounts() -> Iterator[Finding]:
    has_demo_accounts = people.is_demo()
    if not has_demo_accounts:
        return
    if settings.MODE == "demo":
        yield Finding(WARNING, "Demo mode is on and the sign-in credentials are public. Do not store real data here.")
    else:
        yield Finding(
            ERROR,
            "Demo accounts with a publicly known password can still sign in. Run "
            f"`{format_command('portal retire-demo')}`.",
        )


def _check_waivers() -> Iterator[Finding]:
    for organisation in Organisation.objects.order_by("slug"):
        names = [repr(entry.live["name"]) for entry in list_unconfirmed_waivers(organisation.pk)]
        if names and not is_team_of_one(organisation.pk):
            yield Finding(
                WARNING,
                f"In {organisation.slug}, only one user saw these approval waivers, which are in force: "
                f"{', '.join(names)}. Have them reviewed under More features → Unreviewed changes, or retire them.",
            )


def check_channels() -> Iterator[Finding]:
    """Report failing notification channels. They are warnings, because they stop no rollback."""
    organisations = Organisation.objects.filter(pk__in=ChannelFailure.objects.values("organisation"))
    for organisation in organisations.order_by("slug"):
        for failure in ChannelHealth(organisation.pk).list_failures():
            yield Finding(
                WARNING,
                f"In {organisation.slug}, as of {format_timestamp(failure.failed_at)}: {failure.summary} "
                f"{failure.remedy} See More features → Notification rules → Failing channels.",
            )


def _check_audit_log() -> Iterator[Finding]:
    """Check the audit log against its anchors (hashes stored outside the database), and verify its entries.

    A short log is verified now. For a long one, the result of the daily verification is reported instead.
    """
    daily_report = daily_check.load_latest_report()
    current_report = None
    try:
        yield from _check_anchors()
        # Each organisation's latest sequence number is the length of its log.
        entry_count = ChainHead.objects.aggregate(count=Sum("seq"))["count"] or 0
        if entry_count <= MAX_VERIFIED_ENTRIES:
            current_report = daily_check.verify_all()
        else:
            yield Finding(
                OK,
                "The audit log is too long to verify here, so only its latest anchors were checked. Run "
                f"`{format_command('portal audit verify')}` to check every entry.",
            )
    except signatures.SigningKeyError as error:
        yield Finding(ERROR, f"{error} The audit log was not verified.")
    except OSError as error:
        yield Finding(
            WARNING,
            f"Could not read the anchor file {settings.ANCHOR_FILE} ({error.strerror}). Rollbacks are not "
            "affected. Until this is fixed, the audit log is not anchored and a database restore may go "
            "undetected.",
        )

    reports = [report for report in (current_report, daily_report) if report]
    yield from _report_audit_verification(reports)


def _report_audit_verification(reports: list[daily_check.VerificationReport]) -> Iterator[Finding]:
    """Yield the faults of the newest report that has any, or else the latest success. Pass the newest first."""
    for report in reports:
        if report.faults:
            for fault in report.faults:
                yield Finding(ERROR, f"Audit log verification failed at {report.at}: {fault}")
            return
    if reports:
        newest = reports[0]
        yield Finding(OK, f"Audit log verified at {newest.at}: {newest.records} entries intact.")


def _check_anchors() -> Iterator[Finding]:
    """Check that the anchors, the audit log hashes stored outside the database, match the log and are up to date."""
    latest_anchors = writer.read_latest_anchors()
    mismatched = [anchor for anchor in latest_anchors.values() if not writer.matches_chain(anchor)]
    for anchor in mismatched:
        yield Finding(
            ERROR,
            f"Audit log entry {anchor.seq} of {anchor.slug} does not match the anchor written at {anchor.at}. "
            "The log was modified or restored from an older backup. Run "
            f"{format_command('portal audit verify')}.",
        )
    unanchored_since = writer.find_oldest_unanchored_at()
    lag_seconds = (database_now() - unanchored_since).total_seconds() if unanchored_since else 0
    if lag_seconds > MAX_ANCHOR_LAG_SECONDS:
        yield Finding(
            WARNING,
            f"Audit log entries since {unanchored_since:%Y-%m-%d %H:%M} UTC are not anchored in "
            f"{settings.ANCHOR_FILE}. Check the worker log for errors.",
        )
    elif latest_anchors and not mismatched:
        yield Finding(OK, f"The audit log is anchored in {settings.ANCHOR_FILE}.")


def _check_disk_space() -> Iterator[Finding]:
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
    elif free_space < DISK_WARNING_BYTES:
        yield Finding(WARNING, f"Only {summary}. Free up disk space soon.")
    else:
        yield Finding(OK, f"{summary}.")


def _check_anchor_webhooks() -> Iterator[Finding]:
    """Report on each webhook that receives the audit log's anchors (its latest hashes) for safekeeping."""
    for url in settings.ANCHOR_WEBHOOKS:
        state = webhooks.load_state(url)
        if state.error:
            yield Finding(
                WARNING,
                f"Anchor webhook delivery has been failing since {state.failing_since}: {state.error} "
                "Delivery will be retried.",
            )
        elif state.delivered_at:
            yield Finding(OK, f"Latest anchors delivered to {state.host} at {state.delivered_at}.")


def _check_encryption_keys() -> Iterator[Finding]:
    """Check that this machine has the shared keys and can decrypt all stored secrets. Prints no secret."""
    try:
        known_keys.require_matching_keys()
    except known_keys.KeyMismatchError as mismatch_error:
        yield Finding(ERROR, str(mismatch_error))
    try:
        encrypt("", "doctor")  # a trial encryption detects a missing key even if no secret is stored yet
        key_usage = key_rotation.get_key_usage()
    except EncryptionKeysError as missing_error:
        yield Finding(ERROR, str(missing_error))
        return
    yield from _report_key_usage(key_usage)


def _report_key_usage(key_usage: key_rotation.KeyUsage) -> Iterator[Finding]:
    """Report the stored secrets that no key decrypts, and whether the old keys are still needed."""
    decryptable_count = key_usage.current_count + key_usage.outdated_count
    undecryptable_names = key_usage.lost
    if undecryptable_names:
        total_count = decryptable_count + len(undecryptable_names)
        names = ", ".join(undecryptable_names[:MAX_LISTED_SECRETS])
        if len(undecryptable_names) > MAX_LISTED_SECRETS:
            names += " and others"
        yield Finding(
            ERROR,
            f"{len(undecryptable_names)} of {total_count} stored secrets cannot be "
            f"decrypted with ENCRYPTION_KEYS: {names}. Restore the missing key or re-enter the secrets.",
        )
    else:
        yield Finding(OK, f"All stored secrets can be decrypted ({decryptable_count}).")

    if key_usage.outdated_count:
        yield Finding(
            WARNING,
            f"{key_usage.outdated_count} stored secrets are still encrypted with an old key. Run "
            f"`{format_command('portal reencrypt')}`, then remove the old key from ENCRYPTION_KEYS.",
        )
    elif len(settings.ENCRYPTION_KEYS) > 1 and not undecryptable_names:
        yield Finding(OK, "The old keys in ENCRYPTION_KEYS are no longer used and can be removed.")


def _check_broker() -> Iterator[Finding]:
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


def _check_plugins() -> Iterator[Finding]:
    for slug, error in registry.load_plugins().errors.items():
        yield Finding(
            ERROR, f"The provider plugin {slug} failed to load and is unavailable. Fix or uninstall it. {error}"
        )


def _check_settings() -> Iterator[Finding]:
    if not is_email_configured():
        yield Finding(
            WARNING, "Email is not configured, so only chat and push notifications are delivered. Set EMAIL_URL."
        )
    if settings.DEBUG:
        yield Finding(WARNING, "DEBUG is on, so error pages expose source code. Turn it off outside development.")
    if not settings.SECURE:
        yield Finding(WARNING, f"BASE_URL ({settings.BASE_URL}) does not use HTTPS, so credentials can be intercepted.")
