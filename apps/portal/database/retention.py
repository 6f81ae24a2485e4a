"""Deletes expired data. The audit log is kept, as are plans, votes, attempts and user-written content.

`RETENTION_DAYS` overrides the retention periods: `log-lines=90,idempotency-keys=2`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from allauth.usersessions.models import UserSession
from django.conf import settings
from django.contrib.sessions.models import Session
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.db.models import Exists, Model, OuterRef, QuerySet

from apps.accounts.models import IdempotentResponse
from apps.chat.models import LiveMessageKind
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import RegistryImage
from apps.detection.alerts import alert_storage
from apps.health.models import Condition, VerificationSample
from apps.incidents.models import Incident
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import Notification
from apps.portal.database.upgrade_period import UpgradePeriod, get_upgrade_period
from apps.providers.models import Connection, Delivery, Receipt, RejectedDelivery, RunnerJob
from apps.rollbacks.models import LogLine, RowCount
from apps.timeline.clock_state import is_clock_in_doubt
from apps.webhooks.models import WebhookDelivery

NOTIFICATION_TEXT = "notification-text"
DELETE_BATCH_SIZE = 5_000  # small enough not to block other queries
MAX_RETENTION_DAYS = 36_500  # larger values, meant as "never", would overflow the date range
# The table has millions of rows and its index starts with the environment, so delete per environment.
DELETE_PROBE_ROUNDS_SQL = """
    DELETE FROM checks_proberound WHERE id IN (
        SELECT old.id FROM deployments_environment AS place CROSS JOIN LATERAL (
            SELECT id FROM checks_proberound WHERE environment_id = place.id AND at < %(before)s LIMIT %(most)s) AS old
        LIMIT %(most)s)
"""


@dataclass(frozen=True)
class RetentionRule:
    """How long one kind of data is kept. `delete_batch` deletes or clears up to DELETE_BATCH_SIZE rows and counts them.

    Below `min_days` the portal would lose data that it still needs.
    """

    default_days: int
    delete_batch: Callable[[datetime], int]
    min_days: int = 0


@periodic_task("apply retention", interval_seconds=3600)
def delete_expired() -> int:
    """Delete all expired rows and return their number. Idempotent and safe to run concurrently."""
    retention_days = get_retention_days()
    now = database_now()  # a machine with a wrong clock must not delete too early
    if is_clock_in_doubt():
        return 0

    def apply_rule(name: str) -> int:
        if name == NOTIFICATION_TEXT and name not in _parse_overrides() and get_upgrade_period():
            return 0  # earlier versions never cleared it, so `doctor` warns first
        cutoff = now - timedelta(days=retention_days[name])
        total_deleted = 0
        while deleted_count := RETENTION_RULES[name].delete_batch(cutoff):
            total_deleted += deleted_count
        return total_deleted

    deleted_counts = process_each(RETENTION_RULES.keys(), apply_rule)
    return sum(deleted_counts)


def get_retention_days() -> Mapping[str, int]:
    """Return the retention period of each rule, with RETENTION_DAYS applied. Raises ImproperlyConfigured."""
    overrides = _parse_overrides()
    return {name: overrides.get(name, rule.default_days) for name, rule in RETENTION_RULES.items()}


def has_deferred_notification_text(period: UpgradePeriod) -> bool:
    """Return whether the default rule will clear the text of a notification when the upgrade period ends."""
    cutoff = period.ends_at - timedelta(days=RETENTION_RULES[NOTIFICATION_TEXT].default_days)
    return _get_clearable_notifications(cutoff).exists() and NOTIFICATION_TEXT not in _parse_overrides()


def _parse_overrides() -> dict[str, int]:
    overrides: dict[str, int] = {}
    for entry in settings.RETENTION_DAYS:
        name_text, _, days_text = entry.partition("=")
        name = name_text.strip()
        if name not in RETENTION_RULES:
            valid_names = ", ".join(RETENTION_RULES)
            raise ImproperlyConfigured(
                f"Invalid RETENTION_DAYS entry “{entry}”: there is no rule “{name}”. Valid names: {valid_names}."
            )
        if not days_text.strip().isdecimal():
            raise ImproperlyConfigured(f"Invalid RETENTION_DAYS entry “{entry}”: expected name=days.")
        days = int(days_text)
        min_days = RETENTION_RULES[name].min_days
        if days < min_days:
            raise ImproperlyConfigured(f"Invalid RETENTION_DAYS entry “{entry}”: the minimum is {min_days}.")
        overrides[name] = min(days, MAX_RETENTION_DAYS)
    return overrides


def _delete_sessions(before: datetime) -> int:
    deleted_count = _delete_batch(Session.objects.filter(expire_date__lt=before))
    live_keys = Session.objects.values("session_key")
    orphaned_user_sessions = UserSession.objects.filter(created_at__lt=before).exclude(session_key__in=live_keys)
    deleted_count += _delete_batch(orphaned_user_sessions)
    return deleted_count


def _delete_attempt_counters(before: datetime) -> int:
    """Delete expired password, code and token attempt counters. Django's database cache expires only on read."""
    with connection.cursor() as cursor:
        cursor.execute(
            "DELETE FROM django_cache WHERE cache_key IN "
            "(SELECT cache_key FROM django_cache WHERE expires < %s LIMIT %s)",
            [before, DELETE_BATCH_SIZE],
        )
        return int(cursor.rowcount)


def _delete_alerts(before: datetime) -> int:
    return _delete_batch(alert_storage.get_expired_without_incident(before))


def _delete_incident_alerts(before: datetime) -> int:
    return _delete_batch(alert_storage.get_expired_with_incident(before))


def _delete_probe_rounds(before: datetime) -> int:
    with connection.cursor() as cursor:
        cursor.execute(DELETE_PROBE_ROUNDS_SQL, {"before": before, "most": DELETE_BATCH_SIZE})
        return int(cursor.rowcount)


def _delete_verification_samples(before: datetime) -> int:
    return _delete_batch(VerificationSample.objects.filter(measured_at__lt=before, observation__finished_at__lt=before))


def _delete_conditions(before: datetime) -> int:
    """Delete ended conditions, unless an open incident may still read its recovery from them."""
    incidents = Incident.objects.active().filter(
        organisation=OuterRef("organisation"), started_at__lte=OuterRef("until")
    )
    return _delete_batch(Condition.objects.filter(~Exists(incidents), until__lt=before))


def _clear_notification_text(before: datetime) -> int:
    """Clear the text of finished notifications. Their rows stay, because they prevent duplicates."""
    batch = _get_clearable_notifications(before).values("pk")[:DELETE_BATCH_SIZE]
    return Notification.objects.filter(pk__in=batch).update(text="", state_text="")


def _get_clearable_notifications(before: datetime) -> QuerySet[Notification]:
    """Return the finished notifications whose text is no longer needed.

    A status update or an incident's card in chat can be edited at any time, which needs its text.
    """
    expired = (
        Notification.objects.filter(state__in=["delivered", "given_up"], created_at__lt=before)
        .exclude(text="")
        .exclude(live_message__kind=LiveMessageKind.INCIDENT)
    )
    update_connections = Connection.objects.filter(pk__in=expired.exclude(update=None).values("connection"))
    chats = list(filter(get_chat_provider, update_connections))
    return expired.exclude(update__isnull=False, connection__in=chats)


def _by_age(model: type[Model], timestamp_field: str) -> Callable[[datetime], int]:
    """Return a `delete_batch` function for the rows whose timestamp is before the cutoff."""
    return lambda before: _delete_batch(model._default_manager.filter(**{f"{timestamp_field}__lt": before}))


def _delete_batch(rows: QuerySet[Model]) -> int:
    batch_ids = list(rows.values_list("pk", flat=True)[:DELETE_BATCH_SIZE])
    deleted_count, _ = rows.model._base_manager.filter(pk__in=batch_ids).delete()
    return deleted_count


RETENTION_RULES: Mapping[str, RetentionRule] = {
    "sessions": RetentionRule(0, _delete_sessions),  # after expiry
    "rate-limit-counters": RetentionRule(0, _delete_attempt_counters),  # after expiry
    "idempotency-keys": RetentionRule(7, _by_age(IdempotentResponse, "created_at")),  # replayed for an Idempotency-Key
    "webhook-bodies": RetentionRule(30, _by_age(Receipt, "received_at")),
    "deliveries": RetentionRule(400, _by_age(Delivery, "processed_at"), min_days=7),  # senders may retry for days
    "rejected-deliveries": RetentionRule(30, _by_age(RejectedDelivery, "last_received_at")),
    "outgoing-webhooks": RetentionRule(30, _by_age(WebhookDelivery, "created_at"), min_days=7),  # retried for days
    NOTIFICATION_TEXT: RetentionRule(90, _clear_notification_text, min_days=7),  # a late failure report quotes it
    "alerts": RetentionRule(30, _delete_alerts, min_days=14),  # a suppressed alert must outlast its maintenance
    "incident-alerts": RetentionRule(400, _delete_incident_alerts, min_days=7),  # after the incident ends
    "probes": RetentionRule(8, _delete_probe_rounds, min_days=1),  # baselines span up to a week
    "verification-samples": RetentionRule(90, _delete_verification_samples, min_days=1),  # verdicts are kept
    "conditions": RetentionRule(400, _delete_conditions, min_days=7),  # after they end
    "row-counts": RetentionRule(30, _by_age(RowCount, "counted_at"), min_days=1),  # counts from before a release
    "image-lookups": RetentionRule(30, _by_age(RegistryImage, "checked_at"), min_days=1),  # after the last check
    "log-lines": RetentionRule(400, _by_age(LogLine, "rollback__finished_at")),  # after the rollback ends
    "runner-jobs": RetentionRule(400, _by_age(RunnerJob, "created_at"), min_days=7),  # a late result needs its job
}
