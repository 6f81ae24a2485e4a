"""The current state and health of each environment that an incident affects."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from operator import itemgetter
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet, UUIDField
from django.db.models.functions import Coalesce

from apps.accounts.permissions import FULL_VISIBILITY, Visibility, filter_by_visibility, get_scope
from apps.deployments.models import REMEDY_PURPOSES, Environment, build_purpose_filter
from apps.health.run_outcome import match_made_worse
from apps.health.status import (
    DEPLOYING_TEXT,
    Health,
    HealthWarning,
    Measurement,
    get_health_by_environment,
)
from apps.health.warning_kinds import WarningKind
from apps.incidents.impact import scope
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState

OPERATIONAL, RECOVERING = "working", "recovering"  # states on the status page


@dataclass(frozen=True)
class EnvironmentStatus:
    """An affected environment. `state` is OPERATIONAL, RECOVERING or an `ImpactLevel`."""

    affected: AffectedEnvironment
    state: str
    is_mitigated: bool  # a fix was applied, whether or not its effect can be measured
    failure_ended_at: datetime | None  # of a measured failure that has not returned

    @property
    def environment(self) -> Environment:
        return self.affected.environment


def list_statuses(incident: Incident) -> list[EnvironmentStatus]:
    """Return the status of each affected environment, primary first."""
    return get_statuses_by_incident([incident])[incident.pk]


def get_statuses_by_incident(incidents: Collection[Incident]) -> dict[UUID, list[EnvironmentStatus]]:
    """Return the status of each affected environment, by incident ID.

    With one environment, it is mitigated while the incident is being monitored. With several, or after a new failure,
    the incident's state cannot tell, so each is mitigated once a run has succeeded in it. That costs one query.

    An environment is recovering only if a measured failure has ended, and a fix is running or has been applied.
    """
    rows = {incident: scope.list_affected_environments(incident) for incident in incidents}
    judged_by_runs = {incident for incident in incidents if _is_judged_by_runs(incident, rows[incident][0])}
    fix_times = _get_fix_times(judged_by_runs)

    statuses: dict[UUID, list[EnvironmentStatus]] = {}
    for incident in incidents:
        statuses[incident.pk] = []
        for affected in rows[incident]:
            current = _get_surviving_row(affected)
            if incident in judged_by_runs:
                has_fix = _has_standing_fix(incident, current, fix_times.get((incident.pk, affected.environment_id)))
            else:
                has_fix = incident.state == IncidentState.MONITORING

            failure_ended_at = current.measured_recovery_at
            if incident.resolved_at or affected.recovered_at:
                state = OPERATIONAL
            elif failure_ended_at and (has_fix or incident.state == IncidentState.ROLLING_BACK):
                state = RECOVERING
            else:
                state = affected.effective_impact
            is_mitigated = has_fix or state == OPERATIONAL
            statuses[incident.pk].append(EnvironmentStatus(affected, state, is_mitigated, failure_ended_at))
    return statuses


def _get_surviving_row(row: AffectedEnvironment) -> AffectedEnvironment:
    """A merged duplicate recovers with the incident that it was merged into."""
    survivor = row.incident.merged_into
    rows = survivor.affected_environments.all() if survivor else []
    return next((other for other in rows if other.environment_id == row.environment_id), row)


def _is_judged_by_runs(incident: Incident, primary: AffectedEnvironment) -> bool:
    if incident.state == IncidentState.RESOLVED:
        return False
    has_recovered = _get_surviving_row(primary).measured_recovery_at is not None
    return scope.spans_environments(incident) or (incident.state == IncidentState.INVESTIGATING and has_recovered)


def _has_standing_fix(incident: Incident, row: AffectedEnvironment, fixed_at: datetime | None) -> bool:
    """Return whether a run succeeded, and no breach or reopening since has shown that it was not enough."""
    if fixed_at is None:
        return False
    is_unfixed = row.has_breach or incident.state == IncidentState.INVESTIGATING
    return fixed_at > row.affected_since or row.measured_recovery_at is not None or not is_unfixed


def _get_fix_times(incidents: Collection[Incident]) -> dict[tuple[UUID, UUID], datetime]:
    """Return when a run last succeeded, by incident ID and environment ID. Those of merged duplicates count too."""
    candidate_ids = {incident.pk for incident in incidents}
    surviving_incident_id = Coalesce("merged_into", "pk", output_field=UUIDField())
    is_fix = build_purpose_filter(*REMEDY_PURPOSES, prefix="rollbacks__") & Q(rollbacks__state="succeeded")
    rollbacks = (
        Incident.objects.filter(Q(pk__in=candidate_ids) | Q(merged_into__in=candidate_ids))
        # An alias applies to each run, whereas a negated filter would exclude the whole incident.
        .alias(is_fix=is_fix & ~match_made_worse("rollbacks__"))
        .filter(is_fix=True)
        .values_list(surviving_incident_id, "rollbacks__environment", "rollbacks__finished_at")
    )
    oldest_first = sorted(rollbacks, key=itemgetter(2))
    return {(incident_id, environment_id): at for incident_id, environment_id, at in oldest_first}


class EnvironmentHealth(NamedTuple):
    environment: Environment
    health: Health


def list_health(incident: Incident) -> list[EnvironmentHealth]:
    """Return each affected environment with its measured health, primary first."""
    environments = scope.get_environments(incident)
    health_by_environment = get_health_by_environment(environments)
    return [EnvironmentHealth(environment, health_by_environment[environment.pk]) for environment in environments]


def get_overall_health(incident: Incident) -> Health:
    """Return the health of the affected environments together. It is healthy only if each was measured as healthy."""
    return combine_health(list_health(incident))


def combine_health(healths: Sequence[EnvironmentHealth], visibility: Visibility = FULL_VISIBILITY) -> Health:
    """Combine the health of several environments: unhealthy if any is, otherwise unmeasured if any is.

    Each finding names its environment, unless that is outside `visibility`. A deployment's downtime stays excused.
    """
    if len(healths) == 1:
        return healths[0].health
    breaches: list[Measurement] = []
    downtimes: list[Measurement] = []
    warnings: list[HealthWarning] = []
    for environment, health in healths:
        is_visible = visibility.includes(get_scope(environment))
        if health.exceeds_threshold:
            text = f"{environment}: {health.text}" if is_visible else "Another affected environment is unhealthy"
            # Report one failure per environment. `Health` displays only one for each `metric`, so clear that.
            failure = replace(health.failures[0], text=text, metric="")
            (breaches if health.is_failing else downtimes).append(failure)
        elif is_visible:
            warnings += [replace(warning, text=f"{environment}: {warning.text}") for warning in health.warnings]
        elif health.warnings:
            warnings.append(replace(health.warnings[0], text="Another affected environment may be unhealthy"))
    if breaches:
        return Health(measurements=(*breaches, *downtimes))
    if downtimes:
        return Health(tuple(downtimes), warnings=(HealthWarning(WarningKind.DEPLOYING, DEPLOYING_TEXT), *warnings))
    if not all(entry.health.is_healthy for entry in healths):
        return Health(warnings=tuple(warnings))

    # One passing measurement, relabelled, stands for all environments.
    overall = replace(
        healths[0].health.fresh[0],
        text="All affected environments are within their thresholds",
        is_recovery_unconfirmed=any(entry.health.is_recovery_unconfirmed for entry in healths),
    )
    return Health(measurements=(overall,))


def describe_breaches(incident: Incident, visibility: Visibility) -> str:
    """Return the thresholds that any affected environment breaches, or "" if none does or nothing is measured."""
    health = combine_health(list_health(scope.copy_for_viewer(incident, FULL_VISIBILITY)), visibility)
    return health.text if health.exceeds_threshold else ""


def get_firing_alerts(incident: Incident) -> QuerySet[Any]:
    """Return the incident's alerts that have not resolved. A removed connection can no longer resolve its alerts."""
    return incident.alerts.filter(ended_at=None, connection__removed_at=None)


def describe_firing_alerts(incident: Incident, visibility: Visibility) -> str:
    """Return which of the incident's alerts are still firing, or "". Names no alert outside `visibility`."""
    alerts = get_firing_alerts(incident)
    visible = filter_by_visibility(alerts, visibility)
    title = visible.values_list("title", flat=True).first()
    if title is None:
        return "An alert in another environment is still firing" if alerts.exists() else ""
    other_count = visible.count() - 1
    if other_count:
        return f"Alert “{title}” and {other_count:,} more are still firing"
    return f"Alert “{title}” is still firing"
