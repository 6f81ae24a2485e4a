"""Records a person's report of an incident as a condition, and ends the conditions that a resolution dismisses."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, Q, QuerySet

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.health.conditions import Lapse, ReportFigures, Sighting, SmokeTestFigures, record_conditions
from apps.health.models import Condition, ConditionKind
from apps.incidents.models import Incident

MAX_AGES: dict[ConditionKind, timedelta] = {
    ConditionKind.VERIFICATION: timedelta(days=1),  # a team that keeps a failed release for longer has accepted it
    ConditionKind.SMOKE_TEST: timedelta(days=1),
    ConditionKind.USER_REPORT: timedelta(hours=1),
}


def record_report(incident: Incident, previous_environment: Environment | None = None) -> None:
    """Open, update or end the incident's `user_report` condition. The caller holds the incident's lock.

    Only the primary environment has one, because those who may see another environment may not see the incident.
    It lasts until a person resolves the incident or marks that environment as recovered.
    """
    now, subject = database_now(), f"incident:{incident.pk}"
    sightings = []
    if _is_reported(incident):
        severity = incident.approval_severity
        figures = ReportFigures(str(incident.pk), incident.reference, severity, incident.privacy_at_risk)
        is_later_report = incident.detected or incident.marked_resolved_at is not None
        sightings.append(Sighting(subject, now if is_later_report else incident.declared_at, asdict(figures)))
    record_conditions(
        incident.environment, ConditionKind.USER_REPORT, sightings, now, prefix=subject, is_recovery=False
    )
    if previous_environment:
        record_conditions(previous_environment, ConditionKind.USER_REPORT, [], now, prefix=subject, is_recovery=False)


def _is_reported(incident: Incident) -> bool:
    if incident.resolved_at:
        return False
    marked_recovered = incident.affected_environments.filter(environment=incident.environment_id).exclude(
        recovered_at=None
    )
    is_from_person = Q(detected=False) | Q(privacy_at_risk=True) | Q(duplicates__detected=False)
    return Incident.objects.filter(is_from_person, ~Exists(marked_recovered), pk=incident.pk, drill=None).exists()


def iter_dismissed(conditions: Sequence[Condition], now: datetime) -> Iterator[Lapse]:
    """Yield the verdicts and users' reports that have aged, or after which someone has resolved an incident."""
    dismissible = [condition for condition in conditions if _is_dismissible(condition)]
    if not dismissible:
        return
    since = min(condition.last_seen_at for condition in dismissible)
    resolution_times = list_resolution_times([condition.environment_id for condition in dismissible], since)
    for condition in dismissible:
        expires_at = condition.last_seen_at + MAX_AGES[ConditionKind(condition.kind)]
        times = [at for at in resolution_times[condition.environment_id] if at >= condition.last_seen_at]
        if times or expires_at <= now:
            yield Lapse(condition, min([expires_at, *times]))


def list_resolution_times(environment_ids: Sequence[UUID], since: datetime) -> dict[UUID, list[datetime]]:
    """Return when someone resolved an incident in each environment. At most one query."""
    times: dict[UUID, list[datetime]] = defaultdict(list)
    for resolved_at, *affected_ids in _fetch_resolutions(list(environment_ids), since) if environment_ids else ():
        for environment_id in affected_ids:
            times[environment_id].append(resolved_at)
    return times


def _is_dismissible(condition: Condition) -> bool:
    if condition.kind == ConditionKind.SMOKE_TEST:  # unless it has passed before, the test itself may be at fault
        return not SmokeTestFigures.from_condition(condition).is_regression
    return condition.kind == ConditionKind.VERIFICATION or not ReportFigures.from_condition(condition).incident_id


@compiled_query
def _fetch_resolutions(environment_ids: list[UUID], since: datetime) -> QuerySet[Incident, Any]:
    incidents = Incident.objects.affecting_ids(environment_ids).filter(
        resolved_at__isnull=False, marked_resolved_at__gte=since, merged_into=None, drill=None
    )
    return incidents.values_list("marked_resolved_at", "environment", "affected_environments__environment")
