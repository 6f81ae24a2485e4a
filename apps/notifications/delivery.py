"""Outbox delivery: claim (transaction) → send (no transaction) → save the outcome (only if the lease is held).

Delivery is at least once. Before resending a message that may already have been sent, its marker is looked up at the
provider; if the lookup fails, the resend is delayed first. A channel outage delays only that channel's messages.
"""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.chat.accounts import get_recipient_label, get_transport_label
from apps.chat.models import LiveMessageKind
from apps.communications import dispatcher
from apps.core.clock import database_now
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_queue, run_phases
from apps.notifications import events
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import THREAD_ROOT_PREFIX
from apps.notifications.send_methods import REQUEST_CLOSED_MESSAGE, SendMethod, get_send_method
from apps.paging.external_pagers import is_obsolete
from apps.paging.page_links import mask_secret_link
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.status_pages.subscribers import mailing
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EventKind
from rollback_portal.sdk.contract import AttemptContext, ObservedState, Outcome, OutcomeKind

LEASE_DURATION = timedelta(seconds=30)  # exceeds the call timeout; the retry delay after a worker crash
TIMEOUT_SECONDS = 10.0
BACKOFF_SECONDS = (2, 5, 15, 60, 120, 300, 600, 900)
MAX_ATTEMPTS = 12
MAX_EXTENDED_ATTEMPTS = 200  # about two days
REFERENCE_KEYS = ("ts", "incident", "id")
MAX_URL_LENGTH = 500
MAX_ERROR_LENGTH = 500
MAX_REFERENCE_LENGTH = 200
MAX_EXCERPT_LENGTH = 200
MAX_LOOKUP_ATTEMPTS = 6  # after this, resend even though the duplicate check still fails
# An incident's updates are delivered in order, even after an outage. Subscriber emails for the same update do not block
# each other.
_EARLIER_UPDATES = Notification.objects.filter(
    organisation_id=OuterRef("organisation_id"),
    connection=OuterRef("connection"),
    incident=OuterRef("incident"),
    update__isnull=False,
    state__in=["waiting", "sending"],
    created_at__lt=OuterRef("created_at"),
).exclude(update=OuterRef("update"), subscribers__gt=0)
# A thread's root message is delivered before its replies.
_PENDING_THREAD_ROOT = Notification.objects.filter(
    organisation_id=OuterRef("organisation_id"),
    connection=OuterRef("connection"),
    incident=OuterRef("incident"),
    channel=OuterRef("channel"),
    live_message__kind=LiveMessageKind.INCIDENT,
    state__in=["waiting", "sending"],
).exclude(pk=OuterRef("pk"))
_IS_BLOCKED = (Q(update__isnull=False) & Exists(_EARLIER_UPDATES)) | Exists(_PENDING_THREAD_ROOT)
_IS_ROUTINE = Q(page_level="", pager_state="")  # neither pages anyone nor changes a page at an external pager


def get_due_notifications() -> QuerySet[Notification]:
    due = Notification.objects.filter(state__in=["waiting", "sending"], next_attempt_at__lte=Now())
    return due.exclude(_IS_BLOCKED)


@periodic_task(
    "deliver notifications", interval_seconds=2, due=[get_due_notifications, *dispatcher.list_sweep_conditions()]
)
def deliver_due() -> int:
    """Queue any missed messages and send those that are due. Return the number delivered. Idempotent."""
    run_phases(dispatcher.sweep)
    due = get_due_notifications().alias(is_routine=_IS_ROUTINE)
    due = due.order_by("is_routine", "subscribers", "next_attempt_at", "created_at")  # pages first, subscribers last
    return sum(process_queue(due, _deliver, lease=LEASE_DURATION))  # each delivery can unblock later notices


def get_due_page_notifications() -> QuerySet[Notification]:
    return get_due_notifications().exclude(_IS_ROUTINE)


@periodic_task(
    "deliver pages", interval_seconds=2, due=[get_due_page_notifications], max_skip_seconds=PAGING_MAX_SKIP_SECONDS
)
def deliver_pages() -> int:
    """Send the pages that are due, even while `deliver_due` waits for a slow provider. Return the number delivered."""
    due = get_due_page_notifications().order_by("attempts", "next_attempt_at")  # a retry is likely to be slow again
    return sum(process_queue(due, _deliver, lease=LEASE_DURATION))


def _deliver(notification_id: UUID) -> bool:
    notification = _claim(notification_id)
    if notification is None:
        return False
    outcome = _send(notification)
    return _save_outcome(notification, outcome)


def mark_undelivered(connection: Connection, external_reference: str, reason: str) -> None:
    """Mark a notification as failed because the provider accepted it but could not reach the recipient."""
    notifications = Notification.objects.filter(connection=connection, external_reference=external_reference)
    notifications.update(state="given_up", last_error=reason[:MAX_ERROR_LENGTH])


@transaction.atomic
def mark_lost(notification: Notification, reason: str) -> None:
    """Mark a delivered notification as failed because the provider did not act on it, and record that."""
    delivered = Notification.objects.filter(pk=notification.pk, state="delivered")
    updated_count = delivered.update(state="given_up", last_error=reason[:MAX_ERROR_LENGTH])
    if updated_count:
        _record_delivery_event(notification, events.NOTICE_FAILED, reason)


def cancel_pending_notifications(person: Person, reason: str) -> None:
    """Give up on all undelivered notifications to `person`."""
    notifications = Notification.objects.filter(person=person, state__in=["waiting", "sending"])
    notifications.update(state="given_up", next_attempt_at=None, last_error=reason)


def _claim(notification_id: UUID) -> Notification | None:
    """Lease the notification if it is still due. A crashed worker's lease expires and is reclaimed."""
    now = database_now()
    with transaction.atomic():
        due = get_due_notifications().select_for_update(skip_locked=True, of=("self",))
        due = due.select_related("connection", "approval_request", "device", "person__user", "person__organisation")
        notification = due.filter(pk=notification_id).first()
        if notification is not None:
            if notification.state == "sending":
                # The previous worker may have sent it before crashing, so it is no longer known to be unsent.
                notification.unsent = False
            notification.state = "sending"
            notification.attempts += 1
            notification.next_attempt_at = now + LEASE_DURATION
            notification.save(update_fields=["state", "unsent", "attempts", "next_attempt_at"])
    return notification


def _renew_lease(notification: Notification) -> bool:
    """Extend the delivery lease. Return False if another worker has claimed the notification.

    Every claim increments `attempts`, so it serves as a fencing token.
    """
    claim = Notification.objects.filter(pk=notification.pk, state="sending", attempts=notification.attempts)
    updated_count = claim.update(next_attempt_at=database_now() + LEASE_DURATION)
    return updated_count > 0


def _send(notification: Notification) -> Outcome:
    """Send the notification, unless the provider shows that an earlier attempt delivered it.

    Provider and decryption failures are returned as outcomes, not raised.
    """
    attempt = AttemptContext(
        idempotency_key=str(notification.pk),
        attempt_id=str(uuid4()),
        marker=str(notification.pk),  # lets a later attempt find the message
        reason=notification.reason,
        deadline_seconds=TIMEOUT_SECONDS,
        permit=lambda: _renew_lease(notification),  # called just before sending, as the lookup may outlast the lease
        run_started_at=notification.created_at,
    )
    try:
        method = get_send_method(notification)
        may_have_been_sent = notification.attempts > 1 and not notification.unsent  # `unsent`: definitely not sent
        if may_have_been_sent and method.find_existing:
            observation = method.find_existing(attempt)
            if observation.state is ObservedState.DESIRED:  # the message is already there
                message_details = dict(observation.readings)
                permalink = str(message_details.get("page") or "")
                return Outcome(
                    OutcomeKind.SUCCEEDED, observation.summary, evidence=message_details, external_url=permalink
                )
            if observation.state is ObservedState.UNREADABLE:  # the lookup failed
                return _resend_unverified(method, attempt, notification, observation.summary)
        return method.send(attempt)
    except (credentials.DecryptionError, credentials.EncryptionKeysError) as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error))


def _resend_unverified(method: SendMethod, attempt: AttemptContext, notification: Notification, reason: str) -> Outcome:
    """Handle a notification when the provider cannot tell whether an earlier attempt delivered it.

    Return AMBIGUOUS, so that it is checked again later. After MAX_LOOKUP_ATTEMPTS, record an audit event and resend it,
    because a duplicate is better than a lost message.
    """
    if notification.attempts <= MAX_LOOKUP_ATTEMPTS:
        return Outcome(OutcomeKind.AMBIGUOUS, reason)
    with transaction.atomic():
        _record_delivery_event(notification, events.NOTICE_RESENT_UNVERIFIED, reason)
    return method.send(attempt)


@transaction.atomic
def _save_outcome(notification: Notification, outcome: Outcome) -> bool:
    """Save an attempt's outcome, and return True if the notification was delivered.

    If another worker has since claimed the notification, a failure is discarded, but a success is still saved.
    """
    queryset = Notification.objects.select_for_update(of=("self",)).select_related(
        "connection", "incident", "person", "device"
    )
    current = queryset.filter(pk=notification.pk, state__in=["waiting", "sending"]).first()
    if current is None:
        return False
    # Every claim increments `attempts`, so a different count means that another worker has claimed it.
    holds_lease = current.state == "sending" and current.attempts == notification.attempts
    succeeded = outcome.kind is OutcomeKind.SUCCEEDED
    if not holds_lease and not succeeded:
        return False

    # `unsent` is True only if every attempt definitely failed to send, so a retry need not check for a duplicate.
    this_attempt_unsent = outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.RETRY_LATER)
    earlier_attempts_unsent = notification.attempts == 1 or notification.unsent
    current.unsent = this_attempt_unsent and earlier_attempts_unsent
    current.last_error = "" if succeeded else mask_secret_link(current, outcome.message)[:MAX_ERROR_LENGTH]
    _advance_state(current, outcome)
    current.save()
    return current.state == "delivered"


def _advance_state(notification: Notification, outcome: Outcome) -> None:
    """Mark the notification as delivered, abandoned or waiting for a retry. The caller saves it."""
    if outcome.kind is OutcomeKind.SUCCEEDED:
        notification.state = "delivered"
        notification.delivered_at = database_now()
        notification.next_attempt_at = None
        notification.external_reference = _get_external_reference(outcome)
        notification.external_url = _get_permalink(outcome)
        _record_final_outcome(notification, outcome, events.NOTICE_DELIVERED)
    elif _should_give_up(notification, outcome):
        notification.state = "given_up"
        notification.next_attempt_at = None
        _record_final_outcome(notification, outcome, events.NOTICE_FAILED)
    else:
        mailing.prepare_retry(notification, outcome)
        notification.state = "waiting"
        notification.next_attempt_at = database_now() + timedelta(seconds=_get_retry_delay(notification, outcome))
        _defer_other_emails(notification, outcome)


def _defer_other_emails(notification: Notification, outcome: Outcome) -> None:
    """If the portal's own mail server did not take this email, postpone its other queued emails until the same retry.

    Otherwise each of them would wait for the unresponsive server in turn and delay all other notifications.
    Pages are never postponed, because the failure may concern only this recipient.
    """
    uses_portal_mail_server = not notification.connection_id and not notification.device_id
    if not uses_portal_mail_server or outcome.kind is not OutcomeKind.NOT_SENT:
        return
    waiting_emails = Notification.objects.filter(
        _IS_ROUTINE, connection=None, delivery_channel=PersonalChannel.MAIL, state="waiting"
    ).exclude(pk=notification.pk)
    due = waiting_emails.filter(next_attempt_at__lt=notification.next_attempt_at).select_for_update(skip_locked=True)
    due_ids = list(due.values_list("pk", flat=True))
    Notification.objects.filter(pk__in=due_ids).update(
        next_attempt_at=notification.next_attempt_at, last_error=notification.last_error
    )


def _record_final_outcome(notification: Notification, outcome: Outcome, event_kind: EventKind) -> None:
    """Record in the audit log that a notification was delivered or abandoned."""
    is_subscriber_batch = notification.subscribers > 0
    if is_subscriber_batch:
        is_first_failed_batch = mailing.finalize_notification(notification, outcome)  # also erases its addresses
        if not is_first_failed_batch:
            return  # the whole mailing was logged when it was queued
    _record_delivery_event(notification, event_kind, notification.last_error)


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


def _should_give_up(notification: Notification, outcome: Outcome) -> bool:
    """Return True if the error is permanent or the notification has used all its attempts."""
    # A problem with the email sender's quota or credentials can be fixed, so it is retried too.
    is_retryable = outcome.retryable or mailing.is_sender_rejection(notification, outcome)
    is_permanent = outcome.kind is OutcomeKind.REJECTED and not is_retryable
    # Retry these for longer: replies wait for a thread's root, and a lost state change leaves a pager incident open.
    is_thread_root = notification.reason.startswith(THREAD_ROOT_PREFIX)
    is_pager_state_change = notification.trigger_id is not None
    max_attempts = MAX_EXTENDED_ATTEMPTS if is_thread_root or is_pager_state_change else MAX_ATTEMPTS
    return is_permanent or notification.attempts >= max_attempts


def _get_retry_delay(notification: Notification, outcome: Outcome) -> float:
    backoff_seconds = BACKOFF_SECONDS[min(notification.attempts, len(BACKOFF_SECONDS)) - 1]
    return max(backoff_seconds, outcome.retry_after_seconds or 0)


def _record_delivery_event(notification: Notification, event_kind: EventKind, reason: str) -> None:
    """Write a delivery event to the audit log, unless it would be noise or disclose a private message."""
    if event_kind is events.NOTICE_FAILED and is_obsolete(notification):
        return  # the failure no longer matters, as when the on-call page has since been resolved
    is_email_or_push = notification.connection is None
    if is_email_or_push and notification.page_id is None:  # not an on-call page
        was_delivered = event_kind is events.NOTICE_DELIVERED
        was_no_longer_needed = reason == REQUEST_CLOSED_MESSAGE
        if was_delivered or was_no_longer_needed:
            return  # the related approval request already shows these outcomes
    elif notification.connection and notification.recipients and get_chat_provider(notification.connection):
        return  # only its recipients can see this chat message, and it may contain a personal token

    first_line = notification.text.split("\n")[0]
    record_event(
        event_kind,
        notification.page or notification.alert or notification,  # the subject's environment decides who sees the event
        by=SYSTEM,
        incident=notification.incident_id,
        channel=_describe_recipient(notification),
        message=first_line[:MAX_EXCERPT_LENGTH],
        why=reason,
        attempts=notification.attempts,
    )


def _describe_recipient(notification: Notification) -> str:
    """Describe the recipient and transport, such as "Slack (#incidents)" or "Mia Castellano via Resend"."""
    transport = get_transport_label(notification)
    recipient = get_recipient_label(notification)
    if notification.person:
        return f"{recipient} via {transport}"
    if transport and recipient:
        return f"{transport} ({recipient})"
    return transport or recipient
