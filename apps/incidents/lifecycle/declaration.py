"""Declares incidents, and gives each its number."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Actor
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.ids import new_id
from apps.core.locks import advisory_lock
from apps.deployments.models import Environment, Service, ServiceComponent
from apps.deployments.services import require_active
from apps.incidents import events
from apps.incidents.impact import impact_history
from apps.incidents.impact.affected import mark_affected
from apps.incidents.impact.breaches import find_measured_start
from apps.incidents.impact.local_rollbacks import link_local_rollbacks
from apps.incidents.impact.reports import record_report
from apps.incidents.impact.scope_changes import ImpactChange, set_impacts
from apps.incidents.lifecycle import terms
from apps.incidents.lifecycle.fields import (
    clean_affected_percent,
    clean_resolved_at,
    clean_started_at,
    clean_summary,
    clean_title,
    validate_period,
)
from apps.incidents.lifecycle.operations import record_end_time
from apps.incidents.models import Client, Incident, StartSource
from apps.incidents.permissions import may_declare
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import record_event
from apps.web import double_submit


@transaction.atomic
def declare(
    organisation: Organisation,
    *,
    by: Actor,
    title: str,
    severity: str,
    service: Service,
    environment: Environment,
    summary: str = "",
    started_at: datetime | None = None,
    start_source: str = StartSource.STATED,
    resolved_at: datetime | None = None,
    externally_visible: bool = False,
    affected_users_percent: float | None = None,
    detected: bool = False,
    privacy_at_risk: bool = False,
    environments: Sequence[ImpactChange] = (),
    components: Sequence[ServiceComponent] = (),
    component_impacts: Mapping[UUID, str] | None = None,
    clients: Sequence[Client] = (),
    incident_id: UUID | None = None,
    is_drill: bool = False,
) -> Incident:
    """Declare an incident as a person or as SYSTEM. Stakeholders see the title; the summary is internal.

    - `started_at` comes from `start_source`. It defaults to the start of the present breach, or else to now.
    - `resolved_at` records a past incident: it is created resolved, and no one is notified.
    - `detected` means that monitoring declared it.
    - `environments`, `components` and `clients` list what is affected besides the primary `environment`.
    - `incident_id` is the ID by which a rollback plan already refers to the incident.
    - `is_drill` keeps it from counting as a report of a problem.

    Raises `ForbiddenError` or `InvalidInputError`.
    """
    may_declare(by, environment).raise_if_denied()
    _validate_service_and_environment(organisation, service, environment)
    started_at, start_source, resolved_at = _clean_period(environment, started_at, start_source, resolved_at)
    incident = Incident.objects.create(
        id=incident_id or new_id(),
        organisation=organisation,
        number=_allocate_number(organisation),
        title=clean_title(title),
        severity=terms.parse_severity(organisation.pk, severity),
        service=service,
        environment=environment,
        summary=clean_summary(summary),
        state=IncidentState.RESOLVED if resolved_at else IncidentState.INVESTIGATING,
        started_at=started_at,
        start_source=start_source,
        resolved_at=resolved_at,
        rto_minutes=service.rto_minutes if resolved_at else None,
        externally_visible=externally_visible,
        affected_users_percent=clean_affected_percent(affected_users_percent),
        privacy_at_risk=privacy_at_risk,
        declared_by_id=by.pk,
        commander_id=by.pk,
        detected=detected,
    )
    _record_declaration(incident, by=by)
    if environments:
        set_impacts(incident, environments, by=by)
        # These environments count as affected since `started_at`, so discard the record of their being added just now.
        impact_history.save(incident, [], changed_at=None)
    if components or clients:
        mark_affected(incident, by=by, components=components, clients=clients, impacts=component_impacts)
    if resolved_at:
        record_event(events.RESOLVED, incident, by=by, incident=incident)
        record_end_time(incident, by=by)
    elif not is_drill:
        record_report(incident)
    return incident


@transaction.atomic
def declare_once(organisation: Organisation, *, by: Person, **fields: Any) -> Incident:
    """Declare an incident from a form. An identical submission within seconds returns the same incident."""
    window_start = double_submit.lock_submissions(by)
    recent = Incident.objects.filter(declared_by=by, declared_at__gt=window_start)
    duplicates = recent.filter(
        environment=fields["environment"],
        title=clean_title(fields["title"]),
        severity=fields["severity"],
        resolved_at=fields.get("resolved_at"),
    )
    if duplicate := duplicates.first():
        return duplicate
    return declare(organisation, by=by, **fields)


def _clean_period(
    environment: Environment, started_at: datetime | None, start_source: str, resolved_at: datetime | None
) -> tuple[datetime, str, datetime | None]:
    """Return the validated start, its source and the end."""
    if resolved_at and not started_at:
        raise InvalidInputError("Enter the start time of an incident that has already ended.", field="started_at")
    if started_at is None:
        started_at = find_measured_start(environment, database_now())
        start_source = StartSource.MEASURED if started_at else StartSource.DECLARED
    started_at = clean_started_at(started_at)
    resolved_at = clean_resolved_at(resolved_at) if resolved_at else None
    validate_period(started_at, resolved_at)
    return started_at, start_source, resolved_at


def _record_declaration(incident: Incident, *, by: Actor) -> None:
    """Start the timeline, with any rollbacks that were made outside the portal."""
    details = {"severity": incident.severity, "title": incident.title}
    record_event(events.DECLARED, incident, details, by=by, incident=incident)
    link_local_rollbacks(incident, [incident.environment])


def _allocate_number(organisation: Organisation) -> int:
    """Return the next incident number. A transaction-level advisory lock prevents duplicates and gaps."""
    advisory_lock(f"incident-number:{organisation.pk}")
    return get_next_number(organisation)


def get_next_number(organisation: Organisation) -> int:
    """Return the number that the next incident will get, without reserving it."""
    numbers = Incident.objects.filter(organisation=organisation).order_by("-number").values_list("number", flat=True)
    return (numbers.first() or 0) + 1


def _validate_service_and_environment(organisation: Organisation, service: Service, environment: Environment) -> None:
    if service.organisation_id != organisation.pk or environment.service_id != service.pk:
        raise InvalidInputError("Service or environment not found.", field="environment", code="unknown_reference")
    require_active(environment)
