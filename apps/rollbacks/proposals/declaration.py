"""Selects the incident of a rollback that starts without one, and declares it together with the proposal.

The plan is built for an unsaved incident. Both are then stored in one transaction, so a refused proposal leaves no
incident behind.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.urls import reverse
from django.utils import timezone
from django.utils.text import Truncator

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment, Environment
from apps.health.onset import find_failure_start
from apps.incidents import lifecycle
from apps.incidents.models import Incident, Severity, StartSource
from apps.rollbacks import events
from apps.timeline.audit_log import record_event

MAX_TITLE_LENGTH = 200


@dataclass(frozen=True)
class SourceAlert:
    """The alert from which a rollback starts."""

    pk: UUID
    title: str
    environment_id: UUID | None
    began_at: datetime | None
    ended_at: datetime | None


AlertLookup = Callable[[Person, UUID], SourceAlert | None]


class ConcurrentDeclarationError(ApplicationError):
    """Another incident was declared during planning. It has taken the planned number, and may be the same outage."""


def get_proposal_url(environment_id: UUID, live: Deployment | None) -> str:
    """Return the URL of the proposal form, with the playbook that the live deployment was registered with."""
    query = {"environment": str(environment_id)}
    if live and live.playbook:
        query["playbook"] = live.playbook
    return reverse("rollbacks:new", query=query)


def get_default_severity(environment: Environment) -> Severity:
    """Return the severity of an incident that a rollback declares. It decides the approvers, so it is not an input."""
    return Severity.P1 if environment.is_production else Severity.P3


def select_incident(environments: Sequence[Environment], *, by: Person, alert: SourceAlert | None = None) -> Incident:
    """Return the most severe open incident of the environments, or else a new one that is not saved yet."""
    # Read the next number before searching. If a concurrent declaration takes it, `declare` sees that and fails.
    number = lifecycle.get_next_number(by.organisation)
    # The incident decides who approves a change to production, so prefer those environments.
    environments = [environment for environment in environments if environment.is_production] or environments
    open_incidents = Incident.objects.active().affecting_any(environments).filter(drill__isnull=True).visible_to(by)
    # Prefer those with a blank `fallback_severity`. It is set while an AI assistant's severity is unconfirmed.
    incident = open_incidents.order_by("fallback_severity", "severity", "-privacy_at_risk", "-declared_at").first()
    return incident or _build_incident(environments, number, by, alert)


def is_declared(incident: Incident) -> bool:
    return not incident._state.adding


def declare(unsaved: Incident, *, by: Person, alert: SourceAlert | None = None) -> Incident:
    """Declare the incident that `select_incident` built. Call it in the transaction that stores the proposal.

    Raises `ConcurrentDeclarationError`, which must roll that transaction back, `ForbiddenError` or `InvalidInputError`.
    """
    incident = lifecycle.declare(
        by.organisation,
        by=by,
        incident_id=unsaved.pk,
        title=unsaved.title,
        severity=unsaved.severity,
        service=unsaved.service,
        environment=unsaved.environment,
        started_at=unsaved.started_at,
        start_source=unsaved.start_source,
        externally_visible=unsaved.externally_visible,
        privacy_at_risk=unsaved.privacy_at_risk,
    )
    if incident.number != unsaved.number:
        raise ConcurrentDeclarationError(
            "Another incident was declared at the same time, so nothing was proposed. Submit the rollback again."
        )
    if alert:
        record_event(events.SOURCE_ALERT_RECORDED, incident, by=by, incident=incident, alert_id=alert.pk)
    return incident


def _build_incident(
    environments: Sequence[Environment], number: int, by: Person, alert: SourceAlert | None
) -> Incident:
    primary = environments[0]
    now = timezone.now()
    title = alert.title if alert else f"Problem with {primary.service.name}"
    firing_since = alert.began_at if alert and not alert.ended_at else None
    started_at = min(firing_since or now, find_failure_start(primary, now))  # never in the future
    return Incident(
        organisation=by.organisation,
        number=number,
        title=Truncator(title).chars(MAX_TITLE_LENGTH),
        severity=get_default_severity(primary).value,
        service=primary.service,
        environment=primary,
        started_at=started_at,
        start_source=StartSource.MEASURED if started_at < now else StartSource.DECLARED,
        declared_at=now,
        declared_by=by,
    )
