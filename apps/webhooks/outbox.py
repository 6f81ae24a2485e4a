"""Turns audit events into deliveries, and finds the deliveries that are due."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import Exists, F, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.core.wakeups import Channel, Topic
from apps.timeline.consumers import event_batch_handler
from apps.timeline.models import Event
from apps.webhooks.models import WebhookDelivery, WebhookEndpoint
from apps.webhooks.payloads import EVENT_TYPES, TYPES_BY_KIND, build_payload, should_publish

DELIVERY_QUEUED = Topic(Channel.QUEUES, "webhooks")


def get_due_deliveries() -> QuerySet[WebhookDelivery]:
    return WebhookDelivery.objects.filter(next_attempt_at__lte=Now())


def get_due_endpoints() -> QuerySet[WebhookEndpoint]:
    """Return the endpoints to which a request can be sent now, failing ones last."""
    due_deliveries = get_due_deliveries().filter(endpoint=OuterRef("pk"))
    endpoints = WebhookEndpoint.objects.filter(Exists(due_deliveries), disabled_reason="")
    available = endpoints.exclude(leased_until__gt=Now()).exclude(throttled_until__gt=Now())
    return available.order_by(F("failing_since").desc(nulls_first=True))


@event_batch_handler("queue webhooks", *(kind for event_type in EVENT_TYPES for kind in event_type.kinds))
def queue_events(events: Sequence[Event]) -> None:
    """Queue each event for the endpoints that subscribe to it. Disabled endpoints keep queueing events."""
    endpoints = WebhookEndpoint.objects.filter(organisation=events[0].organisation_id)
    for endpoint in endpoints.select_for_update(no_key=True).order_by("pk"):
        queued_ids = set(
            endpoint.deliveries.filter(event_id__in=[event.pk for event in events]).values_list("event_id", flat=True)
        )
        for event in events:
            is_subscribed = TYPES_BY_KIND[event.kind].name in endpoint.events
            is_new = event.committed_seq > endpoint.start_seq
            if is_subscribed and is_new and event.pk not in queued_ids and should_publish(event):
                enqueue(endpoint, event)


def enqueue(endpoint: WebhookEndpoint, event: Event) -> WebhookDelivery:
    delivery = WebhookDelivery.objects.create(
        organisation_id=endpoint.organisation_id,
        endpoint=endpoint,
        event_id=event.pk,
        event_type=TYPES_BY_KIND[event.kind].name,
        payload=build_payload(event),
    )
    DELIVERY_QUEUED.notify()
    return delivery
