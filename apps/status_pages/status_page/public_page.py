"""The organisation's public status page: components, ongoing and past incidents, and maintenance.

Reads only public updates, whether an incident is customer-visible, and probe measurements. It costs a constant number
of queries, and the response is cached for all readers for a few seconds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Prefetch, Q, QuerySet
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, filter_visible_to, may
from apps.core.exceptions import NotFoundError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Environment, non_production_filter
from apps.incidents.impact import (
    ImpactPeriod,
    find_current_start,
    format_component,
    get_open_periods,
    list_affected_environments,
    list_periods,
    sum_duration,
)
from apps.incidents.models import AffectedEnvironment, Incident, IncidentImpact
from apps.incidents.states import IncidentState
from apps.providers.models import Connection
from apps.status_pages import events, status_labels
from apps.status_pages.maintenance.calendar import MaintenanceCalendar, get_calendar
from apps.status_pages.models import Component, StatusPage, Update
from apps.status_pages.status_page.components import (
    HISTORY_PERIOD,
    ComponentStatus,
    list_component_statuses,
)
from apps.status_pages.status_page.incident_entries import PublicEntry, list_entries
from apps.status_pages.updates.instructions import Notices, collect_notices
from apps.status_pages.updates.measured_impact import WORST_FIRST
from apps.status_pages.updates.run_status import describe_maintenance_mode, with_plans
from apps.timeline.audit_log import record_event
from apps.timeline.models import Visibility
from rollback_portal.text import join_names

MAX_PAST_INCIDENTS = 60  # open incidents are never limited
MAX_INTRO_LENGTH = 1000


@dataclass(frozen=True)
class PublicIncident:
    """An incident with its entries, newest first. Without a public update, only the component's name is disclosed."""

    names_by_environment: Mapping[AffectedEnvironment, str]  # only those on the page
    incident: Incident
    updates: Sequence[Update]
    entries: Sequence[PublicEntry]
    duplicates: Sequence[Incident] = ()  # those that were on the page before they were merged
    periods: Sequence[ImpactPeriod] = ()  # the public impact on the page's components, oldest first

    @property
    def started_at(self) -> datetime:
        """When the public impact first began."""
        return _get_public_start(self.incident, self.periods)

    @property
    def since(self) -> datetime:
        """When the current impact began or, if it has ended, the first."""
        return find_current_start(self.periods) or self.started_at

    @property
    def notices(self) -> Notices:
        return collect_notices(self.updates)

    @property
    def is_update_overdue(self) -> bool:
        due_at = self.incident.next_update_at
        return due_at is not None and due_at < timezone.now()

    @cached_property
    def maintenance_text(self) -> str:
        """A sentence while a run keeps one of the page's components in maintenance mode."""
        if self.incident.state != IncidentState.ROLLING_BACK:
            return ""
        environment_ids = [affected.environment_id for affected in self.names_by_environment]
        return describe_maintenance_mode(with_plans(self.incident.rollbacks.filter(environment__in=environment_ids)))

    @property
    def duration_seconds(self) -> float:
        """How long the public impact lasted, without the healthy time in between."""
        until = self.incident.resolved_at or timezone.now()
        return sum_duration(self.periods, self.started_at, until).total_seconds()

    def get_component_start(self, environment_id: UUID) -> datetime | None:
        """Return when the current impact on a component began, or None if it has recovered."""
        periods = [period for period in self.periods if period.environment_id == environment_id]
        return find_current_start(periods)

    @property
    def component_name(self) -> str:
        """The names of the page's components that the incident affects."""
        return join_names(list(self.names_by_environment.values()), "and")

    @property
    def affected_components(self) -> list[str]:
        """Labels for the affected components of the services that the page lists. Empty until a public update."""
        if self.updates:
            impacts = self.incident.component_impacts  # type: ignore[attr-defined]  # set by a Prefetch
        else:
            impacts = []
        environments_on_page = self.names_by_environment.keys()
        listed_service_ids = {
            # The incident's own (primary) environment may not be loaded, so take its service from the incident.
            self.incident.service_id if affected.is_primary else affected.environment.service_id
            for affected in environments_on_page
        }
        listed_impacts = [row for row in impacts if row.component.service_id in listed_service_ids]
        return [format_component(row.component.name, row.impact) for row in listed_impacts]

    @property
    def title(self) -> str:
        """The published title, or a generic one until there is a public update."""
        if self.updates:
            return self.titled_incident.title
        return status_labels.GENERIC_INCIDENT_TITLE.format(part=self.component_name)

    @property
    def titled_incident(self) -> Incident:
        """The incident whose title the page shows.

        A title is public only once its incident has a public update. Until then, use a merged duplicate that has one.
        """
        published_ids = {update.incident_id for update in self.updates}
        candidates = (self.incident, *self.duplicates)
        return next((incident for incident in candidates if incident.pk in published_ids), self.incident)


@dataclass(frozen=True)
class PublicPage:
    organisation: Organisation
    intro: str
    components: Sequence[ComponentStatus]
    ongoing: Sequence[PublicIncident]
    past: Sequence[PublicIncident]
    maintenance: MaintenanceCalendar
    now: datetime
    has_older_incidents: bool = False  # more than MAX_PAST_INCIDENTS were resolved in the period
    can_subscribe: bool = False  # email subscriptions are available

    @property
    def state(self) -> str:
        """The overall state, which is that of the worst component."""
        states = {component.state for component in self.components}
        return next((state for state in WORST_FIRST if state in states), "unknown")

    @property
    def headline(self) -> str:
        """The overall state as text, with the components that are in this state."""
        if self.state == "working":
            return status_labels.ALL_OPERATIONAL
        label = status_labels.OVERALL_STATUS_LABELS[self.state]
        names = [component.name for component in self.components if component.state == self.state]
        if len(names) > 2:
            summary = status_labels.MANY_COMPONENTS.format(count=len(names), total=len(self.components))
            return f"{label}: {summary}"
        if len(names) == 2:
            return f"{label}: {status_labels.TWO_COMPONENTS.format(*names)}"
        return f"{label}: {names[0]}" if names else label


def get_open_page(slug: str) -> StatusPage:
    """Return the organisation's status page. Raises the same NotFoundError if it is closed or does not exist."""
    page = StatusPage.objects.select_related("organisation").filter(organisation__slug=slug, open=True).first()
    if page is None:
        raise NotFoundError(status_labels.NO_PAGE)
    return page


def build_page(page: StatusPage, now: datetime | None = None) -> PublicPage:
    now = now or timezone.now()
    queryset = Component.objects.filter(organisation_id=page.organisation_id)
    components = list(queryset.select_related("environment__service"))
    component_names = {component.environment_id: component.name for component in components}
    active_components = [component for component in components if not component.environment.archived_at]
    incidents = _list_public_incidents(page, component_names, now)
    ongoing = [entry for entry in incidents if entry.incident.resolved_at is None]
    past = [entry for entry in incidents if entry.incident.resolved_at]
    maintenance = get_calendar(page.organisation_id, now, since=now - HISTORY_PERIOD)
    return PublicPage(
        organisation=page.organisation,
        intro=page.intro,
        components=list_component_statuses(
            active_components, [entry.incident for entry in ongoing], maintenance.in_progress, now
        ),
        ongoing=ongoing,
        past=past[:MAX_PAST_INCIDENTS],
        maintenance=maintenance,
        now=now,
        has_older_incidents=len(past) > MAX_PAST_INCIDENTS,
        can_subscribe=page.email_connection_id is not None,
    )


def _get_public_incidents(page: StatusPage, environment_ids: list[UUID], now: datetime) -> QuerySet[Incident]:
    """Return the incidents that are customer-visible or have a public update.

    All open incidents come first, newest first, followed by the most recently resolved ones.
    """
    public_updates = Update.objects.filter(audience=Visibility.PUBLIC)
    has_public_update = Exists(public_updates.filter(incident=OuterRef("pk")))
    on_page = Incident.objects.filter(organisation_id=page.organisation_id).affecting_any(environment_ids)
    updates = Prefetch("updates", public_updates.order_by("created_at"), to_attr="public_updates")
    public = on_page.filter(has_public_update | Q(externally_visible=True)).prefetch_related(updates)

    # An incident that was merged into another is not listed itself, but attached to that one as a duplicate.
    duplicates = Prefetch("duplicates", public.order_by("number"), to_attr="public_duplicates")
    unmerged = public.unmerged().prefetch_related(duplicates)

    recently_resolved = unmerged.filter(resolved_at__gte=now - HISTORY_PERIOD).order_by("-resolved_at")
    limit = MAX_PAST_INCIDENTS + 1  # the extra row reveals whether there are older incidents
    open_or_recent = unmerged.filter(Q(resolved_at=None) | Q(pk__in=recently_resolved[:limit]))

    impacts = Prefetch("affected", _get_component_impacts(), to_attr="component_impacts")
    open_first = F("resolved_at").desc(nulls_first=True)
    return open_or_recent.prefetch_related(impacts, "affected_environments").order_by(open_first, "-started_at")


def _get_component_impacts() -> QuerySet[IncidentImpact]:
    impacts = IncidentImpact.objects.filter(client=None)  # an impact is on either a client or a component
    return impacts.select_related("component").order_by("component__position", "component__name")


def _list_public_incidents(page: StatusPage, component_names: dict[UUID, str], now: datetime) -> list[PublicIncident]:
    """Build the view model of each incident on the page. `component_names` is keyed by environment ID."""
    incidents = _get_public_incidents(page, list(component_names), now)
    open_periods = get_open_periods(incidents)  # by incident ID: from each (re)opening to its resolution
    public_incidents = []
    for incident in incidents:
        updates = _list_public_updates(incident)
        impact_periods = [
            period
            for period in list_periods(incident, open_periods[incident.pk])
            if period.environment_id in component_names and not period.is_internal
        ]
        public_since = _get_public_start(incident, impact_periods)
        timeline = list_entries(incident, updates, open_periods[incident.pk], public_since)
        affected_on_page = [
            row for row in list_affected_environments(incident) if row.environment_id in component_names
        ]
        names = {affected: component_names[affected.environment_id] for affected in affected_on_page}
        duplicates = incident.public_duplicates  # type: ignore[attr-defined]  # set by a Prefetch
        public_incidents.append(PublicIncident(names, incident, updates, timeline, duplicates, impact_periods))
    return public_incidents


def _get_public_start(incident: Incident, periods: Sequence[ImpactPeriod]) -> datetime:
    """Return when the incident's public impact began. `periods` are those shown on the page, oldest first."""
    if periods:
        return periods[0].since
    # The impact had already ended when the incident became visible.
    return incident.resolved_at or incident.impact_changed_at or incident.started_at


def _list_public_updates(incident: Any) -> list[Update]:
    """Return the public updates of the incident and of the duplicates merged into it, oldest first.

    A duplicate's "resolved" update is omitted, because it does not mean that this incident is resolved.
    """
    updates = list(incident.public_updates)
    for duplicate in incident.public_duplicates:
        updates += [update for update in duplicate.public_updates if update.phase != IncidentState.RESOLVED]
    return sorted(updates, key=lambda update: update.created_at)


class PageConfiguration(NamedTuple):
    """A status page's settings, and its component names by environment ID."""

    page: StatusPage
    component_names: dict[UUID, str]


def get_configuration(organisation: Organisation, viewer: Principal) -> PageConfiguration:
    """Return the stored configuration, or that of an unsaved, closed page, with the components that `viewer` sees."""
    page = StatusPage.objects.filter(organisation=organisation).first() or StatusPage(organisation=organisation)
    components = Component.objects.active().filter(environment__in=filter_visible_to(Environment.objects.all(), viewer))
    return PageConfiguration(page, {component.environment_id: component.name for component in components})


def list_eligible_environments(person: Principal) -> list[Environment]:
    """Return the production environments that `person` can see and may add to the page, sorted by service."""
    production = Environment.objects.active().exclude(non_production_filter())
    visible = filter_visible_to(production, person).select_related("service")
    return list(visible.order_by("service__name", "name").only("organisation", "name", "service__name"))


@transaction.atomic
def configure(
    organisation: Organisation,
    *,
    by: Principal,
    open: bool,
    intro: str,
    names: dict[UUID, str],
    email_connection: Connection | None = None,
    shows_outages: bool | None = None,
) -> StatusPage:
    """Set whether the status page is public (`open`), its introduction, its components and its email connection.

    `names` maps the ID of each environment to show as a component to its public name. Without an email connection,
    subscriptions are disabled. If `shows_outages` is None, that setting is kept.
    Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    intro = clean_multiline_text(intro, field="introduction", limit=MAX_INTRO_LENGTH, required=False)
    names = {environment_id: clean_multiline_text(name, "name", limit=120) for environment_id, name in names.items()}
    page, _ = StatusPage.objects.select_for_update().get_or_create(organisation=organisation)
    was_open = page.open
    page.open = open
    page.intro = intro
    page.email_connection = email_connection
    changes_outage_setting = shows_outages not in (None, page.shows_outages)
    if changes_outage_setting:
        page.shows_outages = shows_outages
    page.save()
    _replace_components(organisation, names, by)

    if was_open == open:
        event_kind = events.PAGE_CHANGED
    else:
        event_kind = events.PAGE_OPENED if open else events.PAGE_CLOSED
    component_list = ", ".join(names.values()) or "none"
    record_event(event_kind, page, by=by, parts=component_list)
    if changes_outage_setting:
        record_event(events.OUTAGE_SETTING_CHANGED, page, by=by, setting="on" if shows_outages else "off")
    return page


def _replace_components(organisation: Organisation, names: dict[UUID, str], by: Principal) -> None:
    """Make the page's components match `names`, which maps environment IDs to public names in display order."""
    # Remove only the components that this user can see; the others were not in their form.
    visible_ids = [environment.pk for environment in list_eligible_environments(by)]
    visible_components = Component.objects.filter(organisation=organisation, environment__in=visible_ids)
    visible_components.exclude(environment__in=names).delete()
    for position, (environment_id, name) in enumerate(names.items(), start=1):
        Component.objects.update_or_create(
            organisation=organisation, environment_id=environment_id, defaults={"name": name, "position": position}
        )
