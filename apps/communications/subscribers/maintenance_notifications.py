"""Notifies subscribers and routes once each time maintenance is announced, revised or cancelled."""

from __future__ import annotations

from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.urls import reverse

from apps.communications.maintenance.calendar import format_announcement
from apps.communications.models import Maintenance, Route, RouteTiming, StatusPage, Subscription
from apps.communications.outbox.formats import get_chat_provider, is_email_provider
from apps.communications.outbox.outbox import enqueue
from apps.communications.status_labels import MessageText
from apps.communications.subscribers import subscriptions
from apps.communications.subscribers.mailing import enqueue_batches
from apps.core.task_isolation import process_each


def get_unannounced_maintenance() -> QuerySet[Maintenance]:
    """Return the maintenance windows whose latest revision has not been sent."""
    return Maintenance.objects.exclude(notified_revision=F("revision"))


def notify_of_maintenance() -> int:
    """Queue notices for each maintenance whose latest revision has not been sent. Return the number queued."""
    return sum(process_each(get_unannounced_maintenance().values_list("pk", flat=True), _notify_of_revision))


@transaction.atomic
def _notify_of_revision(maintenance_id: UUID) -> int:
    """Queue notifications about the latest edit of a maintenance window, once, and return how many were queued.

    If the status page is not public, the edit is marked as notified and nothing is sent.
    """
    windows = Maintenance.objects.select_for_update(of=("self",), skip_locked=True).select_related("organisation")
    maintenance = windows.exclude(notified_revision=F("revision")).filter(pk=maintenance_id).first()
    if maintenance is None:  # already notified, or locked by another transaction
        return 0
    Maintenance.objects.filter(pk=maintenance.pk).update(notified_revision=maintenance.revision)
    if not StatusPage.objects.filter(organisation=maintenance.organisation_id, open=True).exists():
        return 0

    message = _build_message(maintenance)
    subject, text = message
    revision_key = f"{maintenance.pk}:{maintenance.revision}"
    queued_count = 0
    if connection := subscriptions.get_email_connection(maintenance.organisation):
        subscribers = list(_get_recipients(maintenance))
        queued_count += enqueue_batches(connection, message, subscribers, revision_key)
    for route in _list_routes(maintenance):
        queued_count += enqueue(
            route.connection,
            f"{subject}\n{text}",
            reason=f"maintenance:{revision_key}:{route.pk}",  # the deduplication key
            subject=subject,
            route=route,
            recipients=route.recipients,
        )
    return queued_count


def _build_message(maintenance: Maintenance) -> MessageText:
    page_url = settings.BASE_URL + reverse("communications:public", args=[maintenance.organisation.slug])
    title, body = format_announcement(maintenance)
    return MessageText(title, f"{body}\n\n{page_url}#maintenance-{maintenance.pk}")


def _get_recipients(maintenance: Maintenance) -> QuerySet[Subscription]:
    """Return the status page subscriptions that follow at least one affected component."""
    affected_components = maintenance.components.values("component")
    queryset = Subscription.objects.filter(organisation_id=maintenance.organisation_id, incident=None, paused_at=None)
    queryset = queryset.filter(subscriptions.build_component_filter(affected_components), confirmed_at__isnull=False)
    return queryset.order_by("email")


def _list_routes(maintenance: Maintenance) -> list[Route]:
    """Return the chat and email routes (configured recipient groups) that announce this maintenance.

    Other providers are excluded, because maintenance must not page anyone or open an external incident. So are routes
    limited to one client, which only receive the incidents that affect that client.
    """
    services = maintenance.components.values("component__environment__service")
    candidates = Route.objects.filter(
        organisation_id=maintenance.organisation_id, retired_at=None, timing=RouteTiming.AT_ONCE
    )
    candidates = candidates.filter(Q(service=None) | Q(service__in=services), client=None).select_related("connection")
    return [
        route
        for route in candidates
        if get_chat_provider(route.connection) or is_email_provider(route.connection.provider)
    ]
