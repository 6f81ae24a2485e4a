"""The public status as JSON, for the banner in the organisation's own applications."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from apps.status_pages import status_labels
from apps.status_pages.models import Maintenance
from apps.status_pages.status_page.public_page import PublicIncident, PublicPage
from apps.status_pages.updates.incident_status import OUTAGE_STATES
from apps.web.rest_api import PreciseTimestamp, ResponseSchema


class BannerComponent(ResponseSchema):
    name: str
    impact: str
    since: PreciseTimestamp | None
    recovered_at: PreciseTimestamp | None


class BannerIncident(ResponseSchema):
    """An ongoing incident. The fields from `phase` to `next_update_at` are null until there is a public update."""

    id: UUID
    title: str
    component: str
    components: list[BannerComponent]
    since: PreciseTimestamp | None
    phase: str | None
    text: str | None
    posted_at: PreciseTimestamp | None
    next_update_at: PreciseTimestamp | None
    url: str

    @classmethod
    def from_entry(cls, entry: PublicIncident, page_url: str) -> Self:
        """Summarise an incident from the public status page, with its latest update, for the banner."""
        latest_entry = None
        if entry.updates:  # until someone posts an update, the timeline has only generated text
            timeline = entry.entries  # newest first
            latest_entry = timeline[0]
        components = [
            BannerComponent(
                name=component_name,
                impact=affected_environment.effective_impact,
                since=entry.get_component_start(affected_environment.environment_id),
                recovered_at=affected_environment.recovered_at,
            )
            for affected_environment, component_name in entry.names_by_environment.items()
        ]
        return cls(
            id=entry.incident.pk,
            title=entry.title,
            component=components[0].name,
            components=components,
            since=entry.since,
            phase=latest_entry.phase if latest_entry else None,
            text=latest_entry.text if latest_entry else None,
            posted_at=latest_entry.created_at if latest_entry else None,
            next_update_at=entry.incident.next_update_at if latest_entry else None,
            url=f"{page_url}#incident-{entry.incident.pk}",
        )


class BannerMaintenance(ResponseSchema):
    id: UUID
    title: str
    text: str
    starts_at: PreciseTimestamp
    ends_at: PreciseTimestamp
    components: list[str]
    url: str

    @classmethod
    def from_model(cls, maintenance: Maintenance, page_url: str) -> Self:
        return cls.from_row(
            maintenance,
            components=[affected.component.name for affected in maintenance.components.all()],
            url=f"{page_url}#maintenance-{maintenance.pk}",
        )


class BannerOutage(ResponseSchema):
    """An outage that the synthetic checks measure, beyond what any incident states."""

    component: str
    impact: str
    since: PreciseTimestamp


class Banner(ResponseSchema):
    """The current status. `notice` is a sentence that applications can display unchanged."""

    state: str
    label: str
    notice: str
    url: str
    incidents: list[BannerIncident]
    outages: list[BannerOutage]
    maintenance: list[BannerMaintenance]

    @classmethod
    def from_page(cls, page: PublicPage, page_url: str) -> Self:
        notice = f"{page.headline}."
        if page.ongoing:
            notice = status_labels.ONGOING_INCIDENT.format(title=page.ongoing[0].title)
        announcements = [*page.maintenance.in_progress, *page.maintenance.upcoming]
        return cls(
            state="failing" if page.state in OUTAGE_STATES else page.state,
            label=page.headline,
            notice=notice,
            url=page_url,
            incidents=[BannerIncident.from_entry(entry, page_url) for entry in page.ongoing],
            outages=[
                BannerOutage(component=component.name, impact=component.state, since=component.outage_since)
                for component in page.components
                if component.outage_since
            ],
            maintenance=[BannerMaintenance.from_model(maintenance, page_url) for maintenance in announcements],
        )
