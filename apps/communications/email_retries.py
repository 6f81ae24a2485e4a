"""Decides how long an undelivered email is retried, and whether it still matters when its turn comes."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta

from django.db.models import QuerySet
from django.utils import timezone

from apps.communications.certificate_expiry import is_still_expiring
from apps.communications.releases.blocked_deployments import is_still_blocked
from apps.communications.releases.failures import is_still_signed_out
from apps.communications.runs.message_history import match_reports
from apps.communications.runs.stopped_runs import is_current_round
from apps.communications.token_expiry import is_unrevoked
from apps.core.leases import Backoff
from apps.health.models import Failure
from apps.notifications.delivery import EXTENDED_SCHEDULE, MAX_EXTENDED_ATTEMPTS, RetrySchedule
from apps.notifications.formats import is_email_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import list_key_parts
from apps.paging.external_pagers import is_obsolete
from apps.status_pages.subscribers import is_current_request
from rollback_portal.sdk.contract import Outcome, OutcomeKind

URGENT_SCHEDULE = RetrySchedule(Backoff(2, 5, 15, *[60] * 60, 900), MAX_EXTENDED_ATTEMPTS)
MIN_SUPERSEDED_AGE = timedelta(minutes=1)  # after a shorter outage, every status update is sent


def _has_stayed_ended(key_parts: list[str]) -> bool:
    """Return False while a later failure of the same environment is open, and has been reported."""
    ended = Failure.objects.filter(pk=key_parts[0])
    later = Failure.objects.filter(environment__in=ended.values("environment"), ended_at=None)
    return not later.exclude(reported_at=None).exists()


# Whether a message of each kind still applies. The functions take the result of `list_key_parts`.
CONDITIONS: dict[str, Callable[[list[str]], bool]] = {
    NotificationKind.CERTIFICATE_EXPIRY: is_still_expiring,
    NotificationKind.BLOCKED_DEPLOYMENT: is_still_blocked,
    NotificationKind.FAILURE_END: _has_stayed_ended,
    NotificationKind.SIGNED_OUT_CHECKS: is_still_signed_out,
    NotificationKind.STOPPED_RUN: is_current_round,
    NotificationKind.SUBSCRIPTION_CONFIRMATION: is_current_request,
    NotificationKind.TOKEN_EXPIRY: is_unrevoked,
}
# These are still useful a day later.
LASTING_KINDS = (NotificationKind.BREAK_GLASS, NotificationKind.RUN_OUTCOME)


def get_retry_schedule(notification: Notification, outcome: Outcome) -> RetrySchedule | None:
    """Return a schedule that outlasts a repair, or None for a message whose relevance cannot be checked."""
    may_repeat_email = outcome.kind is OutcomeKind.AMBIGUOUS and not outcome.evidence.get("taken")
    if not _is_email(notification) or may_repeat_email:
        return None
    kind = notification.kind
    if notification.page_level or notification.approval_request_id or kind == NotificationKind.STOPPED_RUN:
        return URGENT_SCHEDULE
    if notification.update_id:  # it must not hold up later updates for days
        return None if _get_later_announcements(notification).exists() else EXTENDED_SCHEDULE
    return EXTENDED_SCHEDULE if kind in (*CONDITIONS, *LASTING_KINDS, NotificationKind.FAILURE_REPORT) else None


def is_outdated(notification: Notification) -> bool:
    """Return whether this is a delayed email that has since been answered, has expired or was superseded."""
    if not notification.last_error or not _is_email(notification):
        return False
    if notification.update_id:
        return _is_update_superseded(notification)
    later_emails = Notification.objects.filter(
        person=notification.person_id, delivery_channel=PersonalChannel.MAIL, created_at__gt=notification.created_at
    ).exclude(state="given_up")
    kind = notification.kind
    if notification.page_level and not is_obsolete(notification):  # once it is, only a request in it can matter
        return later_emails.filter(page=notification.page_id).exists()
    if approval_request := notification.approval_request:
        return (
            not approval_request.is_open_at(timezone.now())
            or approval_request.votes.filter(person=notification.person).exists()
            or later_emails.filter(approval_request=approval_request).exists()
        )
    if kind == NotificationKind.FAILURE_REPORT:
        open_failures = Failure.objects.filter(organisation=notification.organisation_id, ended_at=None)
        return not Notification.objects.filter(match_reports(open_failures), pk=notification.pk).exists()
    return kind in CONDITIONS and not CONDITIONS[kind](list_key_parts(notification))


def _is_email(notification: Notification) -> bool:
    if notification.delivery_channel == PersonalChannel.MAIL:
        return True
    return notification.connection is not None and is_email_provider(notification.connection.provider)


def _get_later_announcements(notification: Notification) -> QuerySet[Notification]:
    """Return the incident's later emails to subscribers or, if a notification rule sent this one, by that rule."""
    return Notification.objects.filter(
        incident=notification.incident_id,
        connection=notification.connection_id,
        route=notification.route_id,
        person=None,
        created_at__gt=notification.created_at,
    ).exclude(update=notification.update_id)


def _is_update_superseded(notification: Notification) -> bool:
    """Return whether a later update is waiting for each of its remaining recipients."""
    if not notification.recipients or timezone.now() - notification.created_at < MIN_SUPERSEDED_AGE:
        return False
    later_updates = _get_later_announcements(notification).filter(update__isnull=False, state="waiting")
    return not set(notification.recipients).difference(*later_updates.values_list("recipients", flat=True))
