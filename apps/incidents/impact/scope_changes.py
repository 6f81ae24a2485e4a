"""Changes what an incident affects: an environment's impact and recovery, removing one, and moving the incident.

None of this touches a run. A run keeps its own environment, which alone decides its approval rule and who may vote.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models import Q

from apps.accounts.permissions import Actor, can_see, get_visibility
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.incidents import events
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import impact_history, new_failures, recovery, scope
from apps.incidents.impact.local_rollbacks import link_local_rollbacks
from apps.incidents.impact.reassessments import retain_assessment
from apps.incidents.impact.reports import record_report
from apps.incidents.models import AffectedEnvironment, ImpactLevel, Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.timeline.audit_log import record_event


@dataclass(frozen=True)
class ImpactChange:
    """The new impact on one environment. None leaves a value unchanged, and a blank `impact` follows the severity."""

    environment: Environment
    impact: str | None = None
    recovered: bool | None = None
    recovered_at: datetime | None = None  # defaults to now


@transaction.atomic
def set_impacts(incident: Incident, changes: Sequence[ImpactChange], *, by: Actor, replace: bool = False) -> Incident:
    """Set the impact on these environments, adding those that are not yet affected. Idempotent.

    With `replace`, remove the other additional environments that `by` can see. Raises `ForbiddenError`,
    `InvalidInputError` or `ApplicationError`.
    """
    incident = _lock_for_change(incident, by)
    environments = [change.environment for change in changes]
    if replace:
        visible_incident = scope.copy_for_viewer(incident, get_visibility(by))
        _primary, *additional_environments = scope.get_environments(visible_incident)
        for environment in additional_environments:
            if environment not in environments:
                remove_environment(incident, environment, by=by)
    impacts = {change.environment.pk: change.impact or "" for change in changes}  # "" follows the severity
    scope.add_environments(incident, environments, by=by, impacts=impacts)  # skips those already affected
    incident = scope.lock_incident(incident)  # already locked; this reloads the impact history that adding has changed
    rows = {row.environment_id: row for row in scope.list_affected_environments(incident)}
    for change in changes:
        _apply_change(rows[change.environment.pk], change, by=by)
    link_local_rollbacks(incident, environments)  # adds rollbacks run outside the portal to the timeline
    return incident


def _apply_change(row: AffectedEnvironment, change: ImpactChange, *, by: Actor) -> None:
    """Save and log a change of an environment's impact or recovery. Fields of `change` that are None are ignored."""
    impact = row.impact if change.impact is None else scope.clean_impact(change.impact)
    was_recovered = row.recovered_at is not None
    is_recovered = was_recovered if change.recovered is None else change.recovered
    recovery_changed = is_recovered != was_recovered
    is_inferred = row.measured_recovery_at is not None and not row.has_breach
    has_fix_failed = change.recovered is False and is_inferred and not row.incident.resolved_at
    if impact == row.impact and not recovery_changed and not has_fix_failed:
        return

    incident = row.incident
    environment = change.environment
    may_declare(by, environment).raise_if_denied()
    if recovery_changed and incident.resolved_at:
        raise ApplicationError(f"{incident.reference} is already resolved. Nothing was changed.", state=incident.state)

    stays_recovered = was_recovered and is_recovered
    is_affected_again = was_recovered and not is_recovered
    if incident.resolved_at or stays_recovered:
        # The outage is over, so the change is a correction that rewrites its past periods.
        impact_history.correct_impact(incident, [environment.pk], impact)
    elif impact != row.impact or is_affected_again:
        # End the current period at its old impact, so that the change applies only from now on.
        impact_history.checkpoint(incident)
    if impact != row.impact:
        row.impact, row.is_impact_inherited = impact, False
    recovered_at = row.recovery_time
    if recovery_changed:
        row.recovered_at = (change.recovered_at or database_now()) if is_recovered else None
    row.save()
    if recovery_changed:
        record_report(incident)
    if is_affected_again or has_fix_failed:
        recovery.withdraw(row)
    has_just_recovered = recovery_changed and is_recovered
    event_kind = events.ENVIRONMENT_RECOVERED if has_just_recovered else events.IMPACT_CHANGED
    label = ImpactLevel(row.effective_impact).label.lower()
    record_event(event_kind, environment, by=by, incident=incident, environment=str(environment), impact=label)
    if is_affected_again and recovered_at:
        new_failures.record_relapse(row, database_now(), recovered_at)


@transaction.atomic
def remove_environment(incident: Incident, environment: Environment, *, by: Actor) -> Incident:
    """Remove an environment that was added by mistake, with its suspect release and components. Idempotent.

    Raises `ForbiddenError`, or `ApplicationError` for the primary environment or one with an unfinished run.
    """
    incident = _lock_for_change(incident, by)
    may_declare(by, environment).raise_if_denied()
    if environment.pk == incident.environment_id:
        raise ApplicationError(
            f"{environment} is the primary environment. Nothing was changed. Move the incident instead.",
            code="primary_environment",
        )
    if runs := _list_unfinished_runs(incident, environment):
        raise ApplicationError(
            f"{environment} is part of {runs[0].group_or_self.reference}, which has not finished. Nothing was changed. "
            "Wait for it or cancel it.",
            code="unfinished_run",
        )
    if incident.affected_environments.filter(environment=environment).exists():
        _drop_environment(incident, environment, by=by)
    return incident


@transaction.atomic
def move(incident: Incident, environment: Environment, *, by: Actor) -> Incident:
    """Make `environment` the incident's primary one, even after the incident is resolved. Idempotent.

    Raises `ForbiddenError`, `InvalidInputError` or `ApplicationError`.
    """
    incident = _lock_for_change(incident, by)
    if environment.pk == incident.environment_id:
        return incident
    scope.require_can_affect(incident, environment, by=by)
    old_primary_row, *additional_rows = scope.list_affected_environments(incident)
    previous_environment = old_primary_row.environment
    was_already_affected = any(row.environment_id == environment.pk for row in additional_rows)
    incident.environment = environment
    incident.service = environment.service
    incident.save(update_fields=["environment", "service"])
    if not was_already_affected:  # it takes over the old primary's history and, below, its current impact
        impact_history.copy_environment(incident, previous_environment.pk, environment.pk)
        new_primary_row = incident.affected_environments.create(
            organisation_id=incident.organisation_id,
            environment=environment,
            impact=old_primary_row.impact,
            is_impact_inherited=old_primary_row.is_impact_inherited,
        )
        if incident.resolved_at:
            scope.copy_recovery(old_primary_row, new_primary_row)
    record_event(events.MOVED, environment, by=by, incident=incident, environment=str(environment))

    keeps_old_primary = was_already_affected or _list_unfinished_runs(incident, previous_environment)
    if keeps_old_primary:
        old_primary_row.save()  # a primary environment may have no stored row, but an additional one needs one
    else:
        _drop_environment(incident, previous_environment, by=by)
    record_report(incident, previous_environment)
    _unassign_commander_without_access(incident, by)
    link_local_rollbacks(incident, [environment])
    return incident


def _unassign_commander_without_access(incident: Incident, by: Actor) -> None:
    commander = incident.commander
    if commander is None:
        return
    if can_see(commander, incident) and may_lead(commander, incident):
        return
    incident.commander = None
    incident.save(update_fields=["commander"])
    record_event(events.COMMANDER_UNASSIGNED, incident, by=by, incident=incident, name=commander.name)


def _list_unfinished_runs(incident: Incident, environment: Environment) -> list[Any]:
    """Return the runs that keep the environment affected. A member of a group does so until the whole group ends."""
    is_unfinished = Q(finished_at=None) | Q(group__isnull=False, group__finished_at=None)
    return [run for run in incident.rollbacks.filter(is_unfinished, environment=environment) if not run.is_outdated]


def _lock_for_change(incident: Incident, by: Actor) -> Incident:
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    raise_if_merged(incident, by)
    return incident


def _drop_environment(incident: Incident, environment: Environment, *, by: Actor) -> None:
    """Remove the environment from the incident, with the components of services that are no longer affected.

    Also clears the deployment suspected of causing the incident, if it is in that environment.
    """
    retain_assessment(incident, by=by, environment_ids=[environment.pk])
    incident.affected_environments.filter(environment=environment).delete()
    impact_history.remove_environment(incident, environment.pk)
    component_marks = incident.affected.exclude(component=None)
    component_marks.exclude(component__service__in=scope.get_affected_services(incident)).delete()
    if incident.suspect and incident.suspect.environment_id == environment.pk:
        incident.suspect = None
        incident.save(update_fields=["suspect"])
    record_event(events.ENVIRONMENT_REMOVED, environment, by=by, incident=incident, environment=str(environment))


@transaction.atomic
def mark_affected_again(incident: Incident, environment: Environment, *, by: Actor, is_alert: bool = False) -> None:
    """Withdraw the environment's recovery, and record a new failure if this is one.

    After an alert, an observed recovery returns once no alert is firing.
    """
    incident = scope.lock_incident(incident)
    row = next(
        (row for row in scope.list_affected_environments(incident) if row.environment_id == environment.pk), None
    )
    if row and row.recovered_at:
        set_impacts(incident, [ImpactChange(environment, recovered=False)], by=by)
    elif row is None or incident.resolved_at:
        return
    elif recovered_at := row.recovery_time:
        recovery.withdraw(row, is_alert=is_alert)
        record_event(events.RELAPSED, environment, by=by, incident=incident, environment=str(environment))
        new_failures.record_relapse(row, database_now(), recovered_at)
    elif not is_alert:  # an alert does not say which release it measured
        new_failures.record_trigger(row)
