"""Updates or flags the notification rules, maintenance and status pages that refer to a removed object."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.providers import events as provider_events
from apps.status_pages import events
from apps.status_pages.models import Maintenance, Route, StatusPage
from apps.timeline.audit_log import SYSTEM, record_event


def get_route_warning(route: Route) -> str:
    """Return a warning if the rule refers to something that was removed or archived, or else ""."""
    if route.connection.removed_at:
        return "Its connection was removed, so this rule cannot send updates."
    if route.service and route.service.archived_at:
        return "Its service is archived, so this rule matches no new incident."
    if route.client and route.client.retired:
        return "Its client was removed from the client list, so this rule matches no new incident."
    return ""


def get_maintenance_warning(maintenance: Maintenance) -> str:
    """Return a warning if unfinished maintenance has an archived component or none left, or else "".

    Archiving leaves the announcement as it is, because changing it requires another permission and may need approval.
    """
    if maintenance.cancelled_at or maintenance.ends_at <= timezone.now():
        return ""
    components = [link.component for link in maintenance.components.all()]
    if not components:
        return "Its components were removed from the status page. Update or cancel this maintenance."
    archived_names = sorted(component.name for component in components if component.environment.archived_at)
    if archived_names:
        return f"Archived but still announced: {', '.join(archived_names)}. Update or cancel this maintenance."
    return ""


def on_event_recorded(sender: object, *, kind: str, organisation_id: UUID, **kwargs: object) -> None:
    """Unset a removed email connection without waiting for the periodic task."""
    if kind == provider_events.REMOVED.name:
        _unset_connection(organisation_id)


def get_pages_with_removed_connection() -> QuerySet[StatusPage]:
    return StatusPage.objects.filter(mail__removed_at__isnull=False)


@periodic_task("unset removed status page connections", interval_seconds=60, due=[get_pages_with_removed_connection])
def unset_removed_connections() -> int:
    """Turn off subscriber emails wherever their connection was removed. Return the number of status pages changed."""
    organisation_ids = get_pages_with_removed_connection().values_list("organisation", flat=True)
    return sum(process_each(organisation_ids, _unset_connection))


@transaction.atomic
def _unset_connection(organisation_id: UUID) -> bool:
    pages = get_pages_with_removed_connection().select_for_update(of=("self",))
    page = pages.filter(organisation_id=organisation_id).first()
    if page is None:
        return False
    page.mail = None
    page.save(update_fields=["mail", "changed_at"])
    record_event(events.SUBSCRIBER_EMAILS_DISABLED, page, by=SYSTEM)
    return True
