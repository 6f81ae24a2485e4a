"""Public view of upcoming, ongoing and past maintenance, including the iCalendar feed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Prefetch

from apps.core import icalendar
from apps.notifications.time_format import format_local_time
from apps.status_pages import status_labels
from apps.status_pages.models import Maintenance, MaintenanceComponent
from apps.status_pages.status_labels import MessageText


@dataclass(frozen=True)
class MaintenanceCalendar:
    """Planned maintenance by state. `past` is newest first and includes cancelled work; the rest is soonest first."""

    in_progress: Sequence[Maintenance] = ()
    upcoming: Sequence[Maintenance] = ()
    past: Sequence[Maintenance] = ()


def build_component_prefetch() -> Prefetch[str]:
    """Limit a maintenance's `components.all()` to the announced ones, in the status page's order."""
    links = MaintenanceComponent.objects.announced().select_related("component")
    return Prefetch("components", links.order_by("component__position", "component__name"))


def get_calendar(
    organisation_id: UUID, now: datetime, *, since: datetime, include_withdrawn: bool = False
) -> MaintenanceCalendar:
    """Return the maintenance that ends after `since`. It is withdrawn if it has no component left. Two queries."""
    queryset = Maintenance.objects.filter(organisation_id=organisation_id, ends_at__gte=since)
    queryset = queryset.select_related("organisation", "window").prefetch_related(build_component_prefetch())
    maintenances = queryset.order_by("-starts_at")
    latest_first = [maintenance for maintenance in maintenances if include_withdrawn or maintenance.components.all()]
    earliest_first = list(reversed(latest_first))
    return MaintenanceCalendar(
        in_progress=[maintenance for maintenance in earliest_first if maintenance.get_state(now) == "under_way"],
        upcoming=[maintenance for maintenance in earliest_first if maintenance.get_state(now) == "ahead"],
        past=[maintenance for maintenance in latest_first if maintenance.get_state(now) in ("over", "cancelled")],
    )


def format_announcement(maintenance: Maintenance, *, has_ended: bool) -> MessageText:
    """Return a title and a plain-text body (times, components and text) for use outside the status page."""
    start_text = format_local_time(maintenance.organisation, maintenance.starts_at)
    end_text = format_local_time(maintenance.organisation, maintenance.ends_at)
    component_names = ", ".join(affected.component.name for affected in maintenance.components.all())
    lines = [f"{start_text} – {end_text}", f"{status_labels.AFFECTS} {component_names}"]
    if maintenance.text:
        lines.append(maintenance.text)

    if maintenance.cancelled_at:
        prefix = status_labels.MAINTENANCE_CANCELLED
    elif has_ended:
        prefix = status_labels.MAINTENANCE_ENDED
    elif maintenance.revision > 1:
        prefix = status_labels.MAINTENANCE_CHANGED
    else:
        prefix = status_labels.MAINTENANCE
    return MessageText(f"{prefix}: {maintenance.title}", "\n".join(lines))


def render_ical(calendar_name: str, entries: Sequence[Maintenance], page_url: str) -> str:
    """Render maintenance as a subscribable iCalendar feed (RFC 5545). `page_url` is the status page."""
    events = [
        icalendar.Event(
            uid=str(maintenance.pk),
            sequence=maintenance.revision,
            modified_at=maintenance.changed_at,
            start=maintenance.starts_at,
            end=maintenance.ends_at,
            summary=maintenance.title,
            description=maintenance.text,
            location=", ".join(affected.component.name for affected in maintenance.components.all()),
            url=f"{page_url}#maintenance-{maintenance.pk}",
            status="CANCELLED" if maintenance.cancelled_at else "CONFIRMED",
        )
        for maintenance in entries
    ]
    return icalendar.render_calendar("Status", events, name=calendar_name)
