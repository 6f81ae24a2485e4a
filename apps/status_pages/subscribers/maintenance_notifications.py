"""Notifies subscribers and routes when maintenance is announced, changes, ends or no longer applies to them."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments import events as deployment_events
from apps.status_pages import events, status_labels
from apps.status_pages.maintenance.calendar import build_component_prefetch, format_announcement
from apps.status_pages.models import (
    Maintenance,
    NotifiedRecipient,
    NotifiedStatus,
    Route,
    RouteTiming,
    StatusPage,
    Subscription,
)
from apps.status_pages.public_urls import get_page_url
from apps.status_pages.status_labels import MessageText
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.notices import Notice, accepts_notices, send_message, send_notice
from apps.status_pages.subscribers.past_recipients import (
    Recipient,
    get_destination,
    get_destinations,
    list_past_recipients,
)
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

MAX_END_AGE = timedelta(days=1)
COMPONENT_EVENTS = (
    events.PAGE_CHANGED,
    events.PAGE_OPENED,
    events.PAGE_CLOSED,
    deployment_events.ENVIRONMENT_ARCHIVED,
    deployment_events.ENVIRONMENT_RESTORED,
    deployment_events.SERVICE_ARCHIVED,
    deployment_events.SERVICE_RESTORED,
)

WITHDRAWN = Notice(NotifiedStatus.WITHDRAWN, status_labels.WITHDRAWN, status_labels.MAINTENANCE_WITHDRAWN_BODY)
CANCELLED = Notice(NotifiedStatus.ENDED, status_labels.MAINTENANCE_CANCELLED, status_labels.MAINTENANCE_CANCELLED_BODY)
ENDED = Notice(NotifiedStatus.ENDED, status_labels.MAINTENANCE_ENDED, status_labels.MAINTENANCE_ENDED_BODY)


def get_unannounced_maintenance() -> QuerySet[Maintenance]:
    """Return the maintenance windows whose latest revision has not been sent."""
    return Maintenance.objects.exclude(notified_revision=F("revision"))


@periodic_task("announce maintenance", interval_seconds=5, due=[get_unannounced_maintenance])
def notify_of_maintenance() -> int:
    """Queue notices for each maintenance whose latest revision has not been sent. Return the number queued."""
    return sum(process_each(get_unannounced_maintenance().values_list("pk", flat=True), _reconcile))


def get_maintenance_to_reconcile() -> QuerySet[Maintenance]:
    """Return the maintenance windows that have ended but that someone still expects."""
    expecting = NotifiedRecipient.objects.filter(maintenance=OuterRef("pk"), status=NotifiedStatus.AFFECTED)
    return Maintenance.objects.filter(Exists(expecting), cancelled_at=None, ends_at__range=(Now() - MAX_END_AGE, Now()))


@periodic_task("notify past maintenance recipients", interval_seconds=30, due=[get_maintenance_to_reconcile])
def notify_past_recipients() -> int:
    """Queue notices for maintenance that has reached its end time. Return the number queued."""
    return sum(process_each(get_maintenance_to_reconcile().values_list("pk", flat=True), _reconcile))


@event_handler("follow maintenance components", *COMPONENT_EVENTS)
def follow_components(event: Event) -> None:
    """Withdraw unfinished maintenance from recipients whose components are gone, and announce it again on a restore."""
    unfinished = Maintenance.objects.filter(organisation=event.organisation_id, cancelled_at=None, ends_at__gt=Now())
    for maintenance_id in unfinished.order_by("pk").values_list("pk", flat=True):
        _reconcile(maintenance_id)


@transaction.atomic
def _reconcile(maintenance_id: UUID) -> int:
    """Bring every recipient up to date on planned maintenance. Return the number of messages queued."""
    lockable_rows = Maintenance.objects.select_for_update(of=("self",)).select_related("organisation")
    maintenance = lockable_rows.prefetch_related(build_component_prefetch()).get(pk=maintenance_id)
    final_notice = _get_final_notice(maintenance)  # CANCELLED, ENDED, or None if it is still going ahead
    is_revised = maintenance.notified_revision != maintenance.revision
    Maintenance.objects.filter(pk=maintenance.pk).update(notified_revision=maintenance.revision)
    recipients: list[Recipient] = []
    if maintenance.components.all():  # without any, it does not concern even those who follow everything
        recipients = [*_get_recipients(maintenance), *_list_routes(maintenance)]
    current_destinations = get_destinations(recipients)
    if not is_revised:  # only those from whom it was withdrawn need the announcement again
        withdrawn = [past for past in list_past_recipients(maintenance) if past.status == NotifiedStatus.WITHDRAWN]
        recipients = [past.recipient for past in withdrawn if past.destination in current_destinations]

    # Announce it, provided that the status page is public.
    queued_count = 0
    has_news = is_revised or not final_notice
    if has_news and recipients and StatusPage.objects.filter(organisation=maintenance.organisation, open=True).exists():
        status = NotifiedStatus.ENDED if final_notice else NotifiedStatus.AFFECTED
        message = _build_message(maintenance, has_ended=final_notice is ENDED)
        queued_count = send_message(maintenance, message, recipients, status, title=maintenance.title)

    # Correct earlier announcements: the maintenance is over, or no longer affects the recipient.
    still_expecting = [past for past in list_past_recipients(maintenance) if past.status == NotifiedStatus.AFFECTED]
    if final_notice:
        return queued_count + send_notice(maintenance, final_notice, still_expecting)
    no_longer_affected = [past for past in still_expecting if past.destination not in current_destinations]
    return queued_count + send_notice(maintenance, WITHDRAWN, no_longer_affected)


def list_revision_recipients(maintenance: Maintenance, *, is_page_public: bool) -> list[Recipient]:
    """Return who gets a message about a new revision: the announcement, or a correction of an earlier one."""
    current: list[Recipient] = [*_get_recipients(maintenance), *_list_routes(maintenance)]
    current_destinations = get_destinations(current)
    recipients = {get_destination(recipient): recipient for recipient in current} if is_page_public else {}
    for past in list_past_recipients(maintenance):
        is_corrected = _get_final_notice(maintenance) or past.destination not in current_destinations
        if past.status == NotifiedStatus.AFFECTED and is_corrected:
            recipients[past.destination] = past.recipient
    return [
        recipient
        for recipient in recipients.values()
        if isinstance(recipient, Subscription) or accepts_notices(recipient)
    ]


def _get_final_notice(maintenance: Maintenance) -> Notice | None:
    if maintenance.cancelled_at:
        return CANCELLED
    return ENDED if maintenance.ends_at <= database_now() else None


def _build_message(maintenance: Maintenance, *, has_ended: bool) -> MessageText:
    page_url = get_page_url(maintenance.organisation.slug)
    title, body = format_announcement(maintenance, has_ended=has_ended)
    return MessageText(title, f"{body}\n\n{page_url}#maintenance-{maintenance.pk}")


def _get_recipients(maintenance: Maintenance) -> QuerySet[Subscription]:
    """Return the status page subscriptions that follow at least one affected component."""
    affected_components = maintenance.components.announced().values("component")
    queryset = Subscription.objects.filter(
        organisation_id=maintenance.organisation_id, incident=None, person=None, paused_at=None
    )
    queryset = queryset.filter(subscriptions.build_component_filter(affected_components), confirmed_at__isnull=False)
    return queryset.order_by("email")


def _list_routes(maintenance: Maintenance) -> list[Route]:
    """Return the notification rules that match the maintenance. A client's rules receive only incidents."""
    services = maintenance.components.announced().values("component__environment__service")
    candidates = Route.objects.filter(
        organisation_id=maintenance.organisation_id, retired_at=None, timing=RouteTiming.AT_ONCE
    )
    candidates = candidates.filter(Q(service=None) | Q(service__in=services), client=None).select_related("connection")
    return list(candidates)
