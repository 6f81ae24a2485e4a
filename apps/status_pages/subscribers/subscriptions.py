"""Email subscriptions with double opt-in. Subscribers can unsubscribe at any time."""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.core.exceptions import ValidationError
from django.core.validators import EmailValidator
from django.db import transaction
from django.db.models import Exists, Model, OuterRef, Q, QuerySet
from django.utils import timezone

from apps.accounts.authentication import count_attempt, get_attempt_count
from apps.accounts.events import EMAIL_CHANGED
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, may
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.periodic_tasks import periodic_task
from apps.incidents.duplicates import build_incident_filter, get_with_duplicates
from apps.incidents.models import Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.providers.models import Connection
from apps.status_pages import events
from apps.status_pages.models import Component, Link, StatusPage, SubscribedComponent, Subscription
from apps.status_pages.subscribers import email_texts
from apps.status_pages.subscribers.email_texts import encode_id, get_subscription_url
from apps.timeline.audit_log import record_event
from apps.timeline.clock_state import is_clock_in_doubt
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event
from apps.web.rest_api import RateLimitError

CONFIRMATION_TTL = timedelta(days=1)
RESEND_COOLDOWN = timedelta(minutes=10)  # a repeated request sends no second email
RATE_LIMIT_WINDOW = timedelta(hours=1)
MAX_PER_IP, MAX_PER_EMAIL, MAX_UNCONFIRMED = 20, 5, 500  # requests per window
RETENTION_AFTER_RESOLUTION = timedelta(days=30)  # for single-incident subscriptions
MAX_EMAIL_LENGTH = 254
REQUEST_TIME_FORMAT = "%Y%m%d%H%M%S%f"
IS_STANDING = Q(incident=None, person__isnull=False)  # to every incident that the person can see


def get_email_connection(organisation: Organisation) -> Connection | None:
    """Return the connection that sends subscriber emails, or None if subscriptions are disabled."""
    page = StatusPage.objects.select_related("email_connection").filter(organisation=organisation).first()
    return page.email_connection if page else None


def enforce_ip_rate_limit(ip_address: str) -> None:
    """Count a subscription request from an IP address. Over the limit, raises before anything is stored."""
    key = f"subscribing:{hashlib.sha256(ip_address.encode()).hexdigest()}"
    if get_attempt_count(key) >= MAX_PER_IP:
        raise _build_rate_limit_error(
            f"Too many subscription requests from your IP address (limit: {MAX_PER_IP} per hour)."
        )
    count_attempt(key, RATE_LIMIT_WINDOW)


@transaction.atomic
def request_subscription(
    organisation: Organisation,
    email: str,
    *,
    component_ids: Collection[UUID] = (),
    incident: Incident | None = None,
    link: Link | None = None,
) -> Subscription:
    """Create a subscription and send its confirmation email. Nothing else is sent until it is confirmed.

    `link` is the incident share link that the visitor came through, if any. An already confirmed subscription keeps its
    settings, so entering another person's address reveals and changes nothing. Raises InvalidInputError for an invalid
    address, ApplicationError if subscriptions are disabled, and a rate limit error.
    """
    email = _clean_email(email)
    connection = get_email_connection(organisation)
    now = timezone.now()
    if connection is None:
        raise ApplicationError(f"Email subscriptions are not enabled for {organisation.name}. Nothing was changed.")
    existing = Subscription.objects.filter(~IS_STANDING, organisation=organisation, email=email, incident=incident)
    if recent := existing.filter(requested_at__gt=now - RESEND_COOLDOWN).first():
        return recent  # its confirmation email was only just sent
    _enforce_rate_limits(organisation, email)
    subscription, _ = existing.select_for_update().update_or_create(
        organisation=organisation, email=email, incident=incident, defaults={"requested_at": now}
    )
    if subscription.confirmed_at is None:
        subscription.link = link
        subscription.save(update_fields=["link"])
        set_components(subscription, component_ids)
    subject, body = email_texts.build_confirmation_email(subscription)
    deduplication_key = f"subscription:{subscription.pk}:{now:{REQUEST_TIME_FORMAT}}"
    enqueue(
        connection,
        body,
        deduplication_key=deduplication_key,
        kind=NotificationKind.SUBSCRIPTION_CONFIRMATION,
        scopes=(),
        subject=subject,
        recipients=[email],
        subscriber_count=1,
    )
    return subscription


def is_current_request(key_parts: list[str]) -> bool:
    """Return whether a confirmation email is for the latest request, which is neither confirmed nor expired."""
    subscription_id, request_time = key_parts[:2]
    unexpired = Subscription.objects.filter(pk=subscription_id, requested_at__gt=timezone.now() - CONFIRMATION_TTL)
    subscription = unexpired.first()
    if subscription is None or f"{subscription.requested_at:{REQUEST_TIME_FORMAT}}" != request_time:
        return False
    return subscription.confirmed_at is None or subscription.confirmed_at < subscription.requested_at


@transaction.atomic
def follow_incident(incident: Incident | None, *, by: Person) -> Subscription:
    """Subscribe a signed-in person to the stakeholder updates of an incident or, with None, of all. Idempotent.

    Their email address is already verified, so no confirmation is sent. Raises ApplicationError if subscriptions are
    disabled.
    """
    if get_email_connection(by.organisation) is None:
        raise ApplicationError(f"Email subscriptions are not enabled for {by.organisation.name}. Nothing was changed.")
    now = timezone.now()
    email = _clean_email(by.email)
    existing = Subscription.objects.filter(email=email) if incident else Subscription.objects.filter(person=by)
    subscription, _ = existing.update_or_create(
        organisation_id=by.organisation_id,
        incident=incident,
        defaults={"person": by, "email": email, "paused_at": None, "pause_reason": "", "muted_incident_ids": []},
        create_defaults={"person": by, "email": email, "requested_at": now, "confirmed_at": now},
    )
    if subscription.confirmed_at:
        return subscription
    return confirm(subscription)


@event_handler("move subscriptions to a new address", EMAIL_CHANGED, eager=True)
def move_to_new_address(event: Event) -> None:
    """Move a person's subscriptions, because their old address may be given to someone else."""
    person = Person.objects.get(pk=event.subject_id)
    outdated = Subscription.objects.filter(person=person).exclude(email=person.email)
    delete_subscriptions(Subscription.objects.filter(email=person.email, incident__in=outdated.values("incident")))
    outdated.update(email=person.email)


@transaction.atomic
def confirm(subscription: Subscription, component_ids: Collection[UUID] = ()) -> Subscription:
    """Confirm a subscription, set its components and resume it if paused. Idempotent."""
    current = Subscription.objects.select_for_update(of=("self",)).get(pk=subscription.pk)
    current.confirmed_at = current.confirmed_at or timezone.now()
    current.paused_at = None
    current.pause_reason = ""
    current.save(update_fields=["confirmed_at", "paused_at", "pause_reason"])
    set_components(current, component_ids)
    return current


def delete_subscriptions(subscriptions: QuerySet[Subscription]) -> int:
    """Delete the subscriptions and their queued emails, in the caller's transaction. Return the rows deleted."""
    for subscription in subscriptions:
        _remove_from_queued_batches(subscription)
    deleted_count, _ = subscriptions.delete()
    return deleted_count


def _remove_from_queued_batches(subscription: Subscription) -> None:
    encoded_id = encode_id(subscription.pk)
    # `icontains` searches the array's text, whereas `contains` would compare whole URLs.
    batches = Notification.objects.filter(
        organisation_id=subscription.organisation_id, unsubscribe_urls__icontains=encoded_id
    )
    for batch in lock_queued(batches):
        remove_recipient(batch, next(index for index, url in enumerate(batch.unsubscribe_urls) if encoded_id in url))


def lock_queued(batches: QuerySet[Notification]) -> QuerySet[Notification]:
    return batches.filter(state__in=["waiting", "sending"]).select_for_update().order_by("pk")


def remove_recipient(batch: Notification, index: int) -> None:
    """Remove a subscriber from a locked email batch, in which `recipients` and `unsubscribe_urls` are parallel."""
    del batch.unsubscribe_urls[index]
    del batch.recipients[index]
    batch.subscriber_count -= 1
    if batch.recipients:
        batch.save(update_fields=["recipients", "unsubscribe_urls", "subscriber_count"])
    else:
        batch.delete()


@transaction.atomic
def erase(subscription: Subscription, *, by: Principal) -> None:
    """Delete all subscriptions of this email address. The audit event omits the address. Raises ForbiddenError."""
    may(by, ADMINISTER).raise_if_denied()
    same_email = Subscription.objects.filter(organisation_id=subscription.organisation_id, email=subscription.email)
    deleted_count = delete_subscriptions(same_email)
    if deleted_count:
        record_event(events.SUBSCRIBER_ERASED, subscription, by=by)


def pause(organisation_id: UUID, emails: Collection[str], reason: str) -> int:
    """Pause undeliverable addresses until they confirm again. Return the number of newly paused subscriptions."""
    active = Subscription.objects.filter(organisation_id=organisation_id, paused_at=None)
    active = active.filter(email__in=[email.lower() for email in emails])
    return active.update(paused_at=timezone.now(), pause_reason=reason[:200])


def get_unsubscribe_url(person: Person, incident: Incident) -> str:
    """Return the URL of the person's active subscription that covers the incident, or an empty string."""
    covers_incident = build_incident_filter(incident.pk) | IS_STANDING
    active = Subscription.objects.filter(covers_incident, person=person, paused_at=None)
    subscription = active.exclude(match_muted(incident)).order_by("incident").first()
    return get_subscription_url(subscription, incident.pk) if subscription else ""


def match_muted(incident: Incident) -> Q:
    """Match the subscriptions whose address unsubscribed from the incident, or from one that was merged into it."""
    return Q(muted_incident_ids__overlap=get_with_duplicates(incident.pk).values("pk"))


def list_for_organisation(organisation: Organisation) -> QuerySet[Subscription]:
    """Return all of the organisation's subscriptions, confirmed or not, with their selected components."""
    queryset = Subscription.objects.filter(organisation=organisation).select_related("incident")
    return queryset.prefetch_related("components__component")


def build_component_filter(components: QuerySet[Model, object]) -> Q:
    """Return a filter for the subscriptions that follow all components or at least one of `components`."""
    selections = SubscribedComponent.objects.filter(subscription=OuterRef("pk"))
    follows_all = Q(has_selection=False) & ~Exists(selections)
    return follows_all | Exists(selections.filter(component__in=components))


def describe_topic(subscription: Subscription) -> str:
    """Describe what a subscription covers: an incident, selected components or everything."""
    if subscription.incident:
        return f"{subscription.incident.reference} {subscription.incident.title}"
    if subscription.person_id:
        return "all incidents (stakeholder)"
    names = ", ".join(selection.component.name for selection in subscription.components.all())
    if names:
        return names
    if subscription.has_selection:  # components were selected, but all of them have since been removed
        return "removed components only"
    return "all components"


@periodic_task("delete unconfirmed subscribers", interval_seconds=600)
def delete_expired() -> int:
    """Delete expired unconfirmed subscriptions and those for long-resolved incidents. Return the rows deleted."""
    now = database_now()
    if is_clock_in_doubt():
        return 0
    never_confirmed = Q(confirmed_at=None, requested_at__lt=now - CONFIRMATION_TTL)
    cutoff = now - RETENTION_AFTER_RESOLUTION
    long_resolved = Q(incident__merged_into=None, incident__resolved_at__lt=cutoff)
    long_resolved |= Q(incident__merged_into__resolved_at__lt=cutoff)
    deleted_count, _ = Subscription.objects.filter(never_confirmed | long_resolved).delete()
    return deleted_count


def _clean_email(raw_email: str) -> str:
    email = raw_email.strip().lower()
    try:
        EmailValidator(allowlist=())(email)  # the default allowlist accepts "localhost"
    except ValidationError:
        raise InvalidInputError("Enter a valid email address, such as name@example.com.", field="address") from None
    if len(email) > MAX_EMAIL_LENGTH or not email.isascii():
        raise InvalidInputError("This email address is not supported. Enter a different address.", field="address")
    return email


def _enforce_rate_limits(organisation: Organisation, email: str) -> None:
    """Prevent flooding a third party's mailbox and exhausting the email quota that subscribers need."""
    recent = Subscription.objects.filter(organisation=organisation, requested_at__gt=timezone.now() - RATE_LIMIT_WINDOW)
    if recent.filter(email=email).count() >= MAX_PER_EMAIL:
        raise _build_rate_limit_error(
            "Too many subscription requests for this email address. Check your inbox for a confirmation email."
        )
    if recent.filter(confirmed_at=None).count() >= MAX_UNCONFIRMED:
        raise _build_rate_limit_error("Too many subscription requests right now.")


def _build_rate_limit_error(reason: str) -> RateLimitError:
    return RateLimitError(
        f"{reason} No email was sent. Try again in an hour.", retry_after=int(RATE_LIMIT_WINDOW.total_seconds())
    )


def set_components(subscription: Subscription, component_ids: Collection[UUID]) -> None:
    """Store the selected components. Selecting none or all follows every component, including later ones."""
    all_ids = set(
        Component.objects.active().filter(organisation_id=subscription.organisation_id).values_list("pk", flat=True)
    )
    is_all_or_none = not component_ids or set(component_ids) == all_ids
    # A subscription to a single incident is never filtered by component.
    follows_all = subscription.incident_id is not None or is_all_or_none
    selected_ids = set() if follows_all else all_ids & set(component_ids)
    subscription.has_selection = not follows_all
    subscription.save(update_fields=["has_selection"])
    subscription.components.exclude(component__in=selected_ids).delete()
    selections = [
        SubscribedComponent(
            organisation_id=subscription.organisation_id, subscription=subscription, component_id=component_id
        )
        for component_id in selected_ids
    ]
    SubscribedComponent.objects.bulk_create(selections, ignore_conflicts=True)
