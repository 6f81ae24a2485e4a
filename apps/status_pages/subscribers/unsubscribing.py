"""Ends a subscription through its link, and keeps the address's other subscriptions from sending the same emails."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.incidents.duplicates import build_incident_filter, get_survivor
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.status_pages.models import NotifiedRecipient, Subscription
from apps.status_pages.subscribers import past_recipients, subscriptions
from apps.status_pages.subscribers.email_texts import parse_subscription_token


@dataclass(frozen=True)
class UnsubscribeResult:
    """What ended, and what the link's holder may learn about the address's other subscriptions."""

    subscription: Subscription
    follows_page: bool = False
    other_incident_count: int = 0


@transaction.atomic
def unsubscribe(token: str) -> UnsubscribeResult | None:
    """Delete the token's subscription, and stop the address's emails about the incidents that it reported.

    Returns None if it was already deleted. Raises NotFoundError for an invalid token.
    """
    subject = parse_subscription_token(token)
    emails = Subscription.objects.filter(pk=subject.subscription_id).values("email")
    organisations = Subscription.objects.filter(pk=subject.subscription_id).values("organisation")
    same_address = Subscription.objects.filter(organisation__in=organisations, email__in=emails)
    locked = {row.pk: row for row in same_address.select_for_update(no_key=True).order_by("pk")}
    subscription = locked.pop(subject.subscription_id, None)
    if subscription is None:
        return None

    # The records cover this subscription's other emails, whose links stop working now, and links without an incident.
    reported = NotifiedRecipient.objects.filter(subscription=subscription).values("incident")
    is_open = Q(resolved_at=None) | Q(merged_into__isnull=False, merged_into__resolved_at=None)
    named_ids = list(filter(None, [subject.incident_id, subscription.incident_id]))
    incidents = Incident.objects.filter(Q(pk__in=named_ids) | Q(is_open, pk__in=reported))
    others = Subscription.objects.filter(pk__in=list(locked))
    for incident in {get_survivor(incident) for incident in incidents}:
        _stop_incident_emails(incident, subscription.email, others)
    subscriptions.delete_subscriptions(Subscription.objects.filter(pk=subscription.pk))

    # The email may have been forwarded, so a user's link reveals nothing, and no link reveals a user's subscriptions.
    if subscription.person_id:
        return UnsubscribeResult(subscription)
    remaining = others.filter(person=None, confirmed_at__isnull=False, paused_at=None)
    open_incidents = remaining.filter(incident__in=Incident.objects.filter(is_open))
    return UnsubscribeResult(subscription, remaining.filter(incident=None).exists(), open_incidents.count())


def mute_incidents(subscription: Subscription, incident_ids: Collection[UUID]) -> None:
    """Stop the subscription's emails about these incidents, which need not exist, in the caller's transaction."""
    row = Subscription.objects.filter(pk=subscription.pk)
    row.update(muted_incident_ids=sorted({*subscription.muted_incident_ids, *incident_ids}))
    for incident in Incident.objects.filter(pk__in=incident_ids):
        _stop_incident_emails(get_survivor(incident), subscription.email, row)


def _stop_incident_emails(incident: Incident, email: str, others: QuerySet[Subscription]) -> None:
    """Stop the address's queued and future emails about the incident, including its resolution."""
    of_incident = build_incident_filter(incident.pk)
    subscriptions.delete_subscriptions(others.filter(of_incident, person=None))
    covering = others.filter(of_incident | Q(incident=None))
    for other in covering.exclude(subscriptions.match_muted(incident)):
        other.muted_incident_ids.append(incident.pk)
        other.save(update_fields=["muted_incident_ids"])
    past_recipients.get_records(incident).filter(subscription__email=email).delete()
    batches = Notification.objects.filter(of_incident, subscriber_count__gt=0, recipients__contains=[email])
    for batch in subscriptions.lock_queued(batches):
        subscriptions.remove_recipient(batch, batch.recipients.index(email))
