"""Emails updates to subscribers in batches of 100, each recipient with a personal unsubscribe link.

Email addresses belong to subscriptions. A notice keeps a copy only until its delivery is final.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet, Sum

from apps.accounts.permissions import can_see
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.formats import is_email_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.notifications.send_methods import was_skipped
from apps.providers import registry
from apps.providers.models import Connection
from apps.status_pages import events
from apps.status_pages.merged_instructions import can_subscriber_read
from apps.status_pages.models import (
    Component,
    Link,
    NotifiedRecipient,
    NotifiedStatus,
    StartNotice,
    StatusPage,
    Subscription,
    Update,
)
from apps.status_pages.public_urls import get_page_url
from apps.status_pages.status_labels import MessageText
from apps.status_pages.status_page import shared_links
from apps.status_pages.subscribers import email_texts, past_recipients, subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_url
from apps.status_pages.updates.instructions import list_restricted_updates
from apps.status_pages.updates.posting import list_receiving_audiences
from apps.status_pages.updates.resolution import get_resolution_text
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility
from rollback_portal.sdk.capabilities.inbound_events import SupportsBounceReports
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import get_cause
from rollback_portal.sdk.shared.emails import normalise_email, normalise_emails
from rollback_portal.text import format_count

SUBSCRIBER_KEY_PREFIX = "subscribers:"  # deduplication key prefix of subscriber emails
BATCH_SIZE = 100  # recipients per notice
BAD_RECIPIENT_STATUSES = (None, 400, 422)  # one bad address fails the batch, locally or at the provider
FINAL_RECIPIENT_STATUSES = ("taken", "gone", "rejected")  # accepted, nonexistent or rejected, so never retried


@event_handler("email status updates", events.UPDATE_POSTED)
def email_posted_update(event: Event) -> None:
    email_subscribers(Update.objects.get(pk=event.subject_id))


@transaction.atomic
def email_subscribers(update: Update) -> int:
    """Queue emails about a status update, and return the number of subscribers that this call queued them for."""
    unsent = Update.objects.select_for_update(of=("self",), no_key=True).filter(pk=update.pk, mailed_at=None)
    locked_update = unsent.select_related("incident__organisation").first()
    if locked_update is None:  # already handled
        return 0
    Update.objects.filter(pk=locked_update.pk).update(mailed_at=database_now())
    connection = subscriptions.get_email_connection(locked_update.incident.organisation)
    if connection is None:  # email is not set up, so the update is skipped rather than sent later
        return 0
    recipients = _list_update_recipients(locked_update)
    # Updates are sent in order, so do not let this one wait for the backoff of an earlier one.
    delayed = Notification.objects.filter(incident=locked_update.incident, subscriber_count__gt=0, state="waiting")
    unlocked = delayed.exclude(last_error="").select_for_update(no_key=True, skip_locked=True)
    Notification.objects.filter(pk__in=unlocked).update(next_attempt_at=database_now())

    readers = _get_restricted_readers(locked_update)
    recipients_by_content: dict[tuple[str, tuple[Update, ...]], list[Subscription]] = defaultdict(list)
    for subscription in recipients:
        page_url = get_status_url(locked_update.incident, subscription)
        readable = tuple(earlier for earlier, emails in readers.items() if subscription.email in emails)
        recipients_by_content[page_url, readable].append(subscription)
    for (page_url, readable), page_recipients in recipients_by_content.items():
        message = email_texts.build_update_email(locked_update, page_url, readable)
        enqueue_batches(connection, message, page_recipients, key=str(locked_update.pk), update=locked_update)
    past_recipients.record_update(locked_update, recipients)

    recipient_count = len(recipients) + _resolve_for_past_subscribers(connection, locked_update)
    if recipient_count:
        count_text = format_count(recipient_count, "subscriber")
        record_event(
            events.SUBSCRIBERS_EMAILED, locked_update, by=SYSTEM, incident=locked_update.incident, readers=count_text
        )
    return recipient_count


def _list_update_recipients(update: Update) -> list[Subscription]:
    """Return the update's followers. An automatic resolution skips those who never heard or already know."""
    incident = update.incident
    followers = list_followers(incident, update.audience)
    if not update.is_automatic or update.phase != IncidentState.RESOLVED:
        return followers
    ended_emails = set(past_recipients.get_end_records(incident).values_list("subscription__email", flat=True))
    followers = [follower for follower in followers if follower.email not in ended_emails]
    informed_emails = set(past_recipients.get_records(incident).values_list("subscription__email", flat=True))
    # Someone who subscribed during the incident saw it on the page, and is waiting for this email.
    return [
        follower
        for follower in followers
        if follower.email in informed_emails
        or follower.incident_id
        or (follower.confirmed_at and follower.confirmed_at > incident.declared_at)
    ]


def _get_restricted_readers(update: Update) -> dict[Update, set[str]]:
    """Return the addresses that may read each instruction from before a merge, through any of their subscriptions."""
    restricted = list_restricted_updates(update)
    if not restricted:
        return {}
    followers = _get_subscriptions(update.incident, update.audience, get_environment_ids(update.incident))
    followers = followers.select_related("link__incident", "person")
    return {
        earlier: {follower.email for follower in followers if can_subscriber_read(follower, earlier)}
        for earlier in restricted
    }


def _resolve_for_past_subscribers(connection: Connection, update: Update) -> int:
    """Announce the resolution to those who were emailed about the incident but no longer get its updates.

    The incident may have left the status page, so they get a generic text and the title from their last email instead
    of the update's content. Returns the number of recipients.
    """
    subscribers_by_title = _group_past_subscribers(update)
    for title, subscribers in subscribers_by_title.items():
        message = MessageText(f"{update.phase_label}: {title}", get_resolution_text(update.incident))
        enqueue_batches(connection, message, subscribers, key=str(update.pk), update=update)
        past_recipients.record_message(
            update.incident, subscribers, NotifiedStatus.ENDED, title=title, notified_at=update.created_at
        )
    return sum(len(subscribers) for subscribers in subscribers_by_title.values())


def _group_past_subscribers(update: Update) -> dict[str, list[Subscription]]:
    """If the update is a resolution, return the subscribers who await it, by the title in their last email."""
    if update.phase != IncidentState.RESOLVED:
        return {}
    subscribers_by_title = defaultdict(list)
    for last_message in past_recipients.list_past_recipients(update.incident):
        if last_message.status == NotifiedStatus.ENDED:  # they already know that it is resolved
            continue
        recipient = last_message.recipient
        if isinstance(recipient, Subscription) and _is_in_audience(recipient, update):
            subscribers_by_title[last_message.title].append(recipient)
    return subscribers_by_title


def get_subscriber_emails(update: Update) -> set[str]:
    """Return the addresses that `email_subscribers` would send an unsaved update to."""
    if subscriptions.get_email_connection(update.incident.organisation) is None:
        return set()
    groups = [_list_update_recipients(update), *_group_past_subscribers(update).values()]
    return {subscription.email for group in groups for subscription in group}


def _is_in_audience(subscription: Subscription, update: Update) -> bool:
    audience = subscription.link.audience if subscription.link else Visibility.PUBLIC  # an expired link still counts
    return audience in list_receiving_audiences(update.audience) and can_still_view(subscription, update.incident)


def enqueue_batches(
    connection: Connection,
    message: MessageText,
    recipients: Sequence[Subscription],
    key: str,
    update: Update | None = None,
    incident: Incident | None = None,
) -> int:
    """Queue a message for subscribers in batches, and return how many batches were not already queued under `key`.

    Pass the status `update` that the message announces or, for any other message about an incident, the `incident`.
    """
    subject, text = message
    incident = update.incident if update else incident
    incident_id = incident.pk if incident else None
    queued_count = 0
    for start in range(0, len(recipients), BATCH_SIZE):
        batch = recipients[start : start + BATCH_SIZE]
        queued_count += enqueue(  # returns 1, or 0 for a duplicate
            connection,
            text,
            deduplication_key=f"{SUBSCRIBER_KEY_PREFIX}{key}:{batch[0].pk}",
            kind=NotificationKind.SUBSCRIBER_EMAIL,
            scopes=(),
            incident=incident,
            update=update,
            subject=subject,
            recipients=[subscription.email for subscription in batch],
            unsubscribe_urls=[get_subscription_url(subscription, incident_id) for subscription in batch],
            subscriber_count=len(batch),
        )
    return queued_count


def list_followers(
    incident: Incident, audience: str = Visibility.PUBLIC, *, environment_ids: Sequence[UUID] = ()
) -> list[Subscription]:
    """Return the confirmed, unpaused subscriptions that an update for the audience reaches, one per email address.

    `environment_ids` limits the status page's subscribers to the followers of those components.
    """
    queryset = _get_subscriptions(incident, audience, environment_ids or get_environment_ids(incident))
    queryset = queryset.select_related("link", "person")
    followers_by_email: dict[str, Subscription] = {}
    # If an address has several subscriptions, prefer one to the incident, then a standing one, then one to the page.
    for subscription in queryset.order_by(
        "email", F("incident").desc(nulls_last=True), F("person").asc(nulls_last=True)
    ):
        if can_still_view(subscription, incident):
            followers_by_email.setdefault(subscription.email, subscription)
    return list(followers_by_email.values())


def get_follower_emails(incident: Incident, environments: Sequence[Environment]) -> set[str]:
    """Return the addresses subscribed to the incident in these environments.

    A subscriber with a user account counts only if they can see at least one of the environments.
    """
    followers = _get_subscriptions(incident, Visibility.PUBLIC, [environment.pk for environment in environments])
    emails = set(followers.filter(person=None).order_by().values_list("email", flat=True))
    for subscription in followers.exclude(person=None).select_related("person"):
        person = subscription.person
        if person and any(can_see(person, environment) for environment in environments):
            emails.add(subscription.email)
    return emails


def _get_subscriptions(incident: Incident, audience: str, environment_ids: Sequence[UUID]) -> QuerySet[Subscription]:
    queryset = Subscription.objects.filter(organisation_id=incident.organisation_id, paused_at=None)
    queryset = queryset.exclude(subscriptions.match_muted(incident))
    return queryset.filter(_build_subscriber_filter(incident, audience, environment_ids), confirmed_at__isnull=False)


def _build_subscriber_filter(incident: Incident, audience: str, environment_ids: Sequence[UUID]) -> Q:
    """Match the subscriptions that follow the incident and belong to the audience."""
    link_audiences = list_receiving_audiences(audience)
    of_incident = build_incident_filter(incident.pk)  # also matches the incidents merged into this one
    active_links = shared_links.filter_active(Link.objects.filter(of_incident, audience__in=link_audiences))
    condition = of_incident & Q(link__in=active_links)  # subscribed through a share link
    if audience != Visibility.INTERNAL:
        condition |= of_incident & Q(person__isnull=False)  # subscribed from a user account
        condition |= subscriptions.IS_STANDING
    if audience == Visibility.PUBLIC:
        condition |= _build_page_subscriber_filter(incident, environment_ids)
    return condition


def _build_page_subscriber_filter(incident: Incident, environment_ids: Sequence[UUID]) -> Q:
    """Return a filter for status page subscribers. It matches none unless the page is open and shows the incident."""
    components = Component.objects.filter(environment__in=environment_ids)
    is_page_open = StatusPage.objects.filter(organisation_id=incident.organisation_id, open=True).exists()
    if not is_page_open or not components.exists():
        return Q(pk__in=[])
    follows_component = subscriptions.build_component_filter(components)
    subscribed_on_page = Q(link=None, person=None)  # not through a share link or an account
    follows_incident = build_incident_filter(incident.pk)
    follows_page = Q(incident=None) & follows_component
    return subscribed_on_page & (follows_incident | follows_page)


def can_still_view(subscription: Subscription, incident: Incident) -> bool:
    """Return False if the subscriber has an account that can no longer view the incident."""
    return subscription.person is None or (subscription.person.active and can_see(subscription.person, incident))


def get_status_url(incident: Incident, subscription: Subscription) -> str:
    """Return the status page URL for this subscriber, or an empty string if their share link is no longer valid."""
    if subscription.link:
        return "" if subscription.link.inactive_reason else shared_links.get_url(subscription.link)
    if subscription.person:  # subscribed from a user account
        return settings.BASE_URL + incident.status_url
    return f"{get_page_url(incident.organisation.slug)}#incident-{incident.pk}"


def prepare_retry(notification: Notification, outcome: Outcome) -> None:
    """Remove the recipients that the server has accepted or permanently rejected, so that a retry skips them."""
    _pause_unknown_mailboxes(notification, outcome)
    emails_to_skip: set[str] = set()
    emails_by_status = outcome.evidence
    for status in FINAL_RECIPIENT_STATUSES:
        emails_to_skip.update(normalise_emails(emails_by_status.get(status)))
    retry_first = set(normalise_emails(emails_by_status.get("retry_first")))
    if not emails_to_skip and not retry_first:
        return
    # `recipients` and `unsubscribe_urls` are parallel lists.
    remaining_indexes = [
        index for index, email in enumerate(notification.recipients) if normalise_email(email) not in emails_to_skip
    ]
    # A server may hang up on a refused recipient, who would otherwise end every attempt before the others' turn.
    remaining_indexes.sort(key=lambda index: normalise_email(notification.recipients[index]) not in retry_first)
    if notification.unsubscribe_urls:
        notification.unsubscribe_urls = [notification.unsubscribe_urls[index] for index in remaining_indexes]
    notification.recipients = [notification.recipients[index] for index in remaining_indexes]


def is_sender_rejection(notification: Notification, outcome: Outcome) -> bool:
    """Return whether an email failed because of the sending account's quota, permissions or credentials.

    An operator can fix these, so the caller retries the email.
    """
    connection = notification.connection
    cause = get_cause(outcome)
    if connection is None or not is_email_provider(connection.provider):
        return False
    return cause is not None and cause.is_fixable


def finalize_notification(notification: Notification, outcome: Outcome) -> bool:
    """Clean up a batch of subscriber emails after its last attempt. Return whether to log it as a failure."""
    if was_skipped(outcome):
        _erase_addresses(notification)
        return False
    should_log = False
    may_have_bad_address = outcome.kind is OutcomeKind.REJECTED and outcome.status in BAD_RECIPIENT_STATUSES
    has_several_recipients = notification.subscriber_count > 1
    if may_have_bad_address and has_several_recipients and not is_sender_rejection(notification, outcome):
        _split_batch(notification)  # retry each half, to isolate the bad address
    elif outcome.kind is not OutcomeKind.SUCCEEDED:
        should_log = _is_first_failed_batch(notification)  # log one failure per update, not one per batch
        if outcome.kind is not OutcomeKind.AMBIGUOUS:
            _forget_undelivered_start(notification)

    _pause_unknown_mailboxes(notification, outcome)
    _erase_addresses(notification)
    return should_log


def _forget_undelivered_start(notification: Notification) -> None:
    """Delete the records of a start notice that was not delivered, so that its recipients get no end either."""
    if notification.incident_id is None or notification.update_id:
        return
    notices = StartNotice.objects.filter(build_incident_filter(notification.incident_id))
    NotifiedRecipient.objects.filter(
        incident=notification.incident_id,
        subscription__email__in=notification.recipients,
        notified_at__in=notices.values("sent_at"),  # any later message has replaced the record
    ).delete()


def _is_first_failed_batch(notification: Notification) -> bool:
    """Return True if the batch belongs to a status update that has no other failed batch."""
    if not notification.update_id:
        return False
    failed_batches = Notification.objects.filter(
        update=notification.update_id, subscriber_count__gt=0, state="given_up"
    )
    return not failed_batches.exclude(pk=notification.pk).exists()


def _erase_addresses(notification: Notification) -> None:
    for email in notification.recipients:
        notification.last_error = notification.last_error.replace(email, "[redacted]")
    notification.recipients = []
    notification.unsubscribe_urls = []


def count_emails_by_state(incident_id: UUID) -> dict[str, int]:
    """Count an incident's subscriber emails by state, with all pending ones under "on_its_way"."""
    batches = Notification.objects.filter(incident=incident_id, subscriber_count__gt=0)
    counts = dict(batches.order_by("state").values_list("state").annotate(mails=Sum("subscriber_count")))
    pending_count = counts.pop("waiting", 0) + counts.pop("sending", 0)
    if not counts and not pending_count:
        return {}
    return {**counts, "on_its_way": pending_count}


def handle_webhook(
    sender: object, *, connection: Connection, event: str, payload: dict[str, Any], **kwargs: object
) -> None:
    """Pause the subscriptions of addresses for which the email provider reports a bounce or complaint."""
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsBounceReports):
        return
    if undeliverable := provider.undeliverable(event, payload):
        _, _, event_name = event.rpartition(".")
        subscriptions.pause(connection.organisation_id, undeliverable, f"Reported by {provider.name}: {event_name}")


def _pause_unknown_mailboxes(notification: Notification, outcome: Outcome) -> None:
    """Pause the subscriptions of the addresses that the mail server reported as nonexistent ("gone")."""
    if not notification.subscriber_count:  # not a batch of subscriber emails
        return
    if unknown_emails := outcome.evidence.get("gone"):
        subscriptions.pause(
            notification.organisation_id, unknown_emails, "The mail server reported that this address does not exist"
        )


def _split_batch(notification: Notification) -> None:
    """Requeue a batch of subscriber emails as two halves. The caller must save `notification`."""
    middle = len(notification.recipients) // 2
    halves_by_suffix = {"a": slice(None, middle), "b": slice(middle, None)}
    for suffix, half in halves_by_suffix.items():
        batch = notification.recipients[half]
        deduplication_key = f"{notification.deduplication_key}{suffix}"
        enqueue(
            notification.required_connection,
            notification.text,
            deduplication_key=deduplication_key,
            kind=NotificationKind(notification.kind),
            scopes=(),
            incident=notification.incident,
            update=notification.update,
            subject=notification.subject,
            recipients=batch,
            unsubscribe_urls=notification.unsubscribe_urls[half],
            subscriber_count=len(batch),
        )
    notification.subscriber_count = 0  # otherwise the delivery totals would count these recipients twice
