"""Updates or flags the notification rules, maintenance and status pages that refer to a removed object."""

from __future__ import annotations

from django.utils import timezone

from apps.providers import events as provider_events
from apps.status_pages import events
from apps.status_pages.models import Maintenance, Route, StatusPage
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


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
    """Return a warning if unfinished maintenance is withdrawn, or else "". Prefetch its announced components."""
    if maintenance.cancelled_at or maintenance.ends_at <= timezone.now() or maintenance.components.all():
        return ""
    return "Not on the status page, because its components were removed or archived. Update or cancel this maintenance."


@event_handler("unset removed status page connections", provider_events.REMOVED, eager=True)
def unset_removed_connection(event: Event) -> None:
    """Turn off subscriber emails if their connection was removed."""
    pages = StatusPage.objects.filter(organisation_id=event.organisation_id, email_connection__removed_at__isnull=False)
    if page := pages.select_for_update(of=("self",)).first():
        page.email_connection = None
        page.save(update_fields=["email_connection", "changed_at"])
        record_event(events.SUBSCRIBER_EMAILS_DISABLED, page, by=SYSTEM)
