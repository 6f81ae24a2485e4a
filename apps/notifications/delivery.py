"""Outbox delivery: claim (transaction) → send (no transaction, in a thread) → save the outcome (transaction).

Delivery is at least once. Before resending a message that may already have been sent, its marker is looked up at the
provider; if the lookup fails, the resend is delayed first.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from typing import NamedTuple
from uuid import uuid4

from django.db import transaction

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.database_errors import is_connection_error
from apps.core.leases import Backoff, Lease
from apps.core.task_isolation import MAX_CALLS_PER_TURN, process_concurrently, process_each, start_thread
from apps.notifications import channel_results, destinations, events, quotas
from apps.notifications.destinations import Candidate
from apps.notifications.formats import get_chat_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.send_methods import SendMethod
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EventKind
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import AttemptContext, ErrorCategory, ObservedState, Outcome, OutcomeKind

logger = logging.getLogger(__name__)

TIMEOUT_SECONDS = 10.0
BACKOFF = Backoff(2, 5, 15, 60, 120, 300, 600, 900)
MAX_ATTEMPTS = 12
MAX_EXTENDED_ATTEMPTS = 200  # about two days
MAX_LOOKUP_ATTEMPTS = 6  # after this, resend even though the duplicate check still fails
REFERENCE_KEYS = ("ts", "incident", "id")
MAX_URL_LENGTH = 500
MAX_ERROR_LENGTH = 500
MAX_REFERENCE_LENGTH = 200
MAX_EXCERPT_LENGTH = 200
# Hung deliveries must hold neither a database connection nor the HTTP connections that rollback steps use.
BULKHEAD = http_client.Bulkhead(http_client.Pool("notifications", 3 * destinations.MAX_CALLS), release_connection)


class RetrySchedule(NamedTuple):
    backoff: Backoff
    max_attempts: int


DEFAULT_SCHEDULE = RetrySchedule(BACKOFF, MAX_ATTEMPTS)
EXTENDED_SCHEDULE = RetrySchedule(BACKOFF, MAX_EXTENDED_ATTEMPTS)


@dataclass(frozen=True)
class DeliveryPolicy:
    """What delivery needs to know about the features whose messages it sends.

    `is_fixable` tells whether a rejection is worth retrying. `after_attempt` may change the notification, whose new
    state is not yet saved, and returns whether a final state is to be recorded in the audit log.
    """

    get_send_method: Callable[[Notification], SendMethod]
    is_fixable: Callable[[Notification, Outcome], bool]
    after_attempt: Callable[[Notification, Outcome], bool]
    get_recipient_label: Callable[[Notification], str]
    get_retry_schedule: Callable[[Notification, Outcome], RetrySchedule | None]  # None for the default


class Delivery(NamedTuple):
    candidate: Candidate
    lease: Lease[Notification]


class AttemptResult(NamedTuple):
    outcome: Outcome
    method: SendMethod | None = None  # None if the message could not be prepared


def deliver(get_due: destinations.DueNotifications, policy: DeliveryPolicy) -> int:
    """Send the due notifications, concurrently, until none is left. Return the number delivered."""

    def start_attempts(in_flight: Collection[Delivery]) -> dict[Future[AttemptResult], Delivery]:
        started = {}

        def start_attempt(candidate: Candidate) -> None:
            if lease := destinations.claim(candidate):
                started[start_thread(partial(_send, lease, policy), name="notification")] = Delivery(candidate, lease)

        candidates = destinations.list_candidates(get_due, [attempt.candidate for attempt in in_flight])
        process_each(
            candidates,
            start_attempt,
            key=lambda candidate: candidate.id,
            limit=MAX_CALLS_PER_TURN,
            lease=destinations.LEASE_DURATION,
        )
        return started

    save = partial(_save_outcome, policy)
    saved = process_concurrently(
        start_attempts, save, key=lambda attempt: attempt.candidate.id, lease=destinations.LEASE_DURATION
    )
    return sum(saved)


@transaction.atomic
def mark_lost(notification: Notification, reason: str, *, is_channel_fault: bool = True) -> None:
    """Mark a delivered notification as failed because the provider did not pass it on, and record that."""
    delivered = Notification.objects.filter(pk=notification.pk, state="delivered")
    if delivered.update(state="given_up", last_error=reason[:MAX_ERROR_LENGTH]):
        if is_channel_fault:
            channel_results.record_loss(notification, reason)
        recipient = notification.person.name if notification.person else ""
        _record_delivery_event(notification, events.NOTICE_FAILED, recipient, reason)


def cancel_pending_notifications(person: Person, reason: str) -> None:
    """Give up on all undelivered notifications to `person`."""
    notifications = Notification.objects.filter(person=person, state__in=["waiting", "sending"])
    notifications.update(state="given_up", next_attempt_at=None, last_error=reason)


@BULKHEAD.activate()
def _send(lease: Lease[Notification], policy: DeliveryPolicy) -> AttemptResult:
    """Make one attempt. Any error but a database outage becomes an outcome, so that the attempts come to an end."""
    try:
        method = policy.get_send_method(lease.row)
        return AttemptResult(_send_once(lease, method, policy), method)
    except (DecryptionError, EncryptionKeysError) as error:
        return AttemptResult(Outcome(OutcomeKind.NOT_SENT, str(error)))
    except Exception as error:
        if is_connection_error(error):
            raise
        logger.exception("Could not send notification %s.", lease.row.pk)
        return AttemptResult(
            Outcome(OutcomeKind.AMBIGUOUS, f"Unexpected {type(error).__name__}. See the worker's log.")
        )


def _send_once(lease: Lease[Notification], method: SendMethod, policy: DeliveryPolicy) -> Outcome:
    """Send the notification, unless the provider shows that an earlier attempt delivered it."""
    notification = lease.row

    def renew_lease() -> bool:
        is_held = lease.renew()
        release_connection()
        return is_held

    attempt = AttemptContext(
        idempotency_key=str(notification.pk),
        attempt_id=str(uuid4()),
        marker=str(notification.pk),  # lets a later attempt find the message
        reason=notification.deduplication_key,
        deadline_seconds=TIMEOUT_SECONDS,
        permit=renew_lease,  # called just before sending, as the lookup may outlast the lease
        run_started_at=notification.created_at,
    )
    may_have_been_sent = notification.attempts > 1 and not notification.is_known_unsent
    if may_have_been_sent and method.find_existing:
        observation = method.find_existing(attempt)
        if observation.state is ObservedState.DESIRED:  # the message is already there
            details = dict(observation.readings)
            permalink = str(details.get("page") or "")
            return Outcome(OutcomeKind.SUCCEEDED, observation.summary, evidence=details, external_url=permalink)
        if observation.state is ObservedState.UNREADABLE:
            if notification.attempts <= MAX_LOOKUP_ATTEMPTS:
                return Outcome(OutcomeKind.AMBIGUOUS, observation.summary)
            with transaction.atomic():  # a duplicate is better than a lost message
                recipient = policy.get_recipient_label(notification)
                _record_delivery_event(notification, events.NOTICE_RESENT_UNVERIFIED, recipient, observation.summary)
    release_connection()
    return method.send(attempt)


@transaction.atomic
def _save_outcome(policy: DeliveryPolicy, attempt: Delivery, result: AttemptResult) -> bool:
    """Save an attempt's outcome, and return True if the notification was delivered.

    If another worker has since claimed the notification, a failure is discarded, but a success is still saved.
    """
    outcome, method = result
    succeeded = outcome.kind is OutcomeKind.SUCCEEDED
    rows = Notification.objects.filter(pk=attempt.candidate.id) if succeeded else attempt.lease.held
    unfinished = rows.filter(state__in=["waiting", "sending"]).select_related("connection", "person", "device")
    notification = unfinished.select_for_update(of=("self",), no_key=True).first()
    if notification is None:
        return False

    earlier_attempts_unsent = attempt.lease.row.attempts == 1 or attempt.lease.row.is_known_unsent
    this_attempt_unsent = outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.RETRY_LATER)
    notification.is_known_unsent = earlier_attempts_unsent and this_attempt_unsent
    notification.last_error = "" if succeeded else outcome.message[:MAX_ERROR_LENGTH]
    notification.next_attempt_at = None
    if succeeded:
        notification.state = "delivered"
        notification.delivered_at = database_now()
        notification.external_reference = _get_external_reference(outcome)
        notification.external_url = _get_permalink(outcome)
    elif (delay := _get_retry_delay(notification, outcome, policy)) is None:
        notification.state = "given_up"
        if notification.device and outcome.cause and outcome.cause.category is ErrorCategory.QUOTA:
            quotas.fall_back_to_email(notification)
    else:
        notification.state = "waiting"
        notification.next_attempt_at = database_now() + delay
        if method and method.contacts_destination:
            # The failure may concern only this message, so the others wait long only if the provider asks for that.
            requested_delay = timedelta(seconds=outcome.retry_after_seconds or 0)
            postponement = max(requested_delay, min(delay, destinations.MAX_POSTPONEMENT))
            destinations.back_off(attempt.candidate, postponement)

    if method is None or (method.is_needed and method.contacts_destination):
        # The leased row has the configuration that was used, which may have been replaced since.
        channel_results.record_attempt(attempt.lease.row, outcome, is_final=notification.state != "waiting")
    is_reported = policy.after_attempt(notification, outcome) and (method is None or method.is_needed)
    if is_reported and notification.state != "waiting":
        event_kind = events.NOTICE_DELIVERED if succeeded else events.NOTICE_FAILED
        _record_delivery_event(
            notification, event_kind, policy.get_recipient_label(notification), notification.last_error
        )
    notification.save()
    return succeeded


def _get_retry_delay(notification: Notification, outcome: Outcome, policy: DeliveryPolicy) -> timedelta | None:
    """Return the time until the next attempt, or None if the error is permanent or no attempts are left."""
    if outcome.kind is OutcomeKind.REJECTED and not outcome.retryable and not policy.is_fixable(notification, outcome):
        return None
    # Retry these for longer: replies wait for a thread's root, and a lost state change leaves a pager incident open.
    is_awaited = notification.kind == NotificationKind.THREAD_ROOT or notification.trigger_id is not None
    schedule = EXTENDED_SCHEDULE if is_awaited else policy.get_retry_schedule(notification, outcome) or DEFAULT_SCHEDULE
    if notification.attempts >= schedule.max_attempts:
        return None
    return schedule.backoff.get_delay(notification.attempts, outcome.retry_after_seconds)


def _get_external_reference(outcome: Outcome) -> str:
    """Return the provider's id for the message, which follow-up messages refer to."""
    for key in REFERENCE_KEYS:
        if reference := outcome.evidence.get(key):
            return str(reference)[:MAX_REFERENCE_LENGTH]
    return ""


def _get_permalink(outcome: Outcome) -> str:
    """Return the message's URL at the provider, or an empty string if it is not a usable HTTP(S) URL."""
    url = outcome.external_url
    return url if url.startswith(("https://", "http://")) and len(url) <= MAX_URL_LENGTH else ""


def _record_delivery_event(notification: Notification, event_kind: EventKind, recipient: str, reason: str) -> None:
    """Write a delivery event to the audit log, unless it would be noise or disclose a private message."""
    connection = notification.connection
    if connection is None and notification.page_id is None and event_kind is events.NOTICE_DELIVERED:
        return  # the notification log shows routine emails and push notifications
    if connection and notification.recipients and get_chat_provider(connection):
        return  # only its recipients can see this chat message, and it may contain a personal token

    transport = notification.transport_label
    if notification.person:
        channel = f"{recipient} via {transport}"
    else:
        channel = f"{transport} ({recipient})" if recipient else transport
    record_event(
        event_kind,
        notification.page or notification.alert or notification,  # the subject's environment decides who sees the event
        by=SYSTEM,
        incident=notification.incident_id,
        channel=channel,
        message=notification.text.partition("\n")[0][:MAX_EXCERPT_LENGTH],
        why=reason,
        attempts=notification.attempts,
    )
