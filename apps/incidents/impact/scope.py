"""The environments that an incident affects: its primary environment and any number of additional ones.

Access to an incident follows its primary environment, so widening it never shows it to anyone new. An incident that
was loaded through a visibility filter leaves out the environments and runs that its viewer cannot see.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.permissions import FULL_VISIBILITY, Actor, Visibility, can_see, filter_by_visibility
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.deployments.models import Environment, Service
from apps.deployments.services import require_active
from apps.incidents import events
from apps.incidents.duplicates import build_incident_filter, raise_if_merged
from apps.incidents.impact import impact_history
from apps.incidents.models import AffectedEnvironment, ImpactLevel, Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.timeline.audit_log import record_event

MAX_ENVIRONMENTS = 100
MAX_NAMED_ENVIRONMENTS = 10


def list_affected_environments(incident: Incident) -> list[AffectedEnvironment]:
    """Return the incident's primary environment, then the other affected ones that its viewer can see, by name.

    Prefetch `affected_environments` to avoid queries.
    """
    rows = incident.affected_environments.all()
    primary = next((row for row in rows if row.is_primary), None)
    if primary is None:  # its row is saved only once an impact or recovery is set, so use an unsaved default
        primary = AffectedEnvironment(
            organisation_id=incident.organisation_id, incident=incident, environment_id=incident.environment_id
        )
    if Incident.environment.is_cached(incident):  # reuse the loaded environment to avoid a query
        primary.environment = incident.environment
    return [primary] if all(row.is_primary for row in rows) else [primary, *incident.additional_environments]


def get_environments(incident: Incident) -> list[Environment]:
    """Return the affected environments, primary first."""
    return [incident.environment, *(row.environment for row in incident.additional_environments)]


def get_environment_ids(incident: Incident) -> list[UUID]:
    """Return the IDs of the affected environments, primary first."""
    return [incident.environment_id, *(row.environment_id for row in incident.additional_environments)]


def get_affected_services(incident: Incident) -> list[Service]:
    """Return the affected services, primary first."""
    additional = (row.environment.service for row in incident.additional_environments)
    return list(dict.fromkeys([incident.service, *additional]))


def spans_environments(incident: Incident) -> bool:
    """Return whether the incident affects several environments, whether or not the viewer can see them."""
    return any(not row.is_primary for row in incident.affected_environments.all())


def describe_environments(incident: Incident) -> str:
    """Name the affected environments, such as "Shop, production; API, production". A long list is cut short."""
    names = [f"{environment.service.name}, {environment.name}" for environment in get_environments(incident)]
    description = "; ".join(names[:MAX_NAMED_ENVIRONMENTS])
    omitted_count = len(names) - MAX_NAMED_ENVIRONMENTS
    return f"{description} and {omitted_count} more" if omitted_count > 0 else description


def get_runs(incident: Incident) -> QuerySet[Any]:
    """Return the incident's runs that the viewer can see."""
    return filter_by_visibility(incident.rollbacks.all(), incident.viewer_visibility)


def get_runs_with_duplicates(incident: Incident) -> QuerySet[Any]:
    """Like `get_runs`, with the runs of the incidents that were merged into it."""
    runs = incident.rollbacks.model.objects.filter(build_incident_filter(incident.pk))
    return filter_by_visibility(runs, incident.viewer_visibility)


def build_run_filter(incident: Incident, field: str) -> Q:
    """Return a filter for rows whose `field` is empty or the ID of a run that the viewer can see."""
    if incident.viewer_visibility.unrestricted:
        return Q()
    return Q(**{field: None}) | Q(**{f"{field}__in": get_runs_with_duplicates(incident).values("pk")})


def require_full_view(incident: Incident) -> None:
    """Raise `ForbiddenError` unless the viewer can see all of the incident's environments and rollback runs.

    `incident` carries the visibility of the user it was loaded for, which filters `get_environment_ids` and `get_runs`.
    """
    if incident.viewer_visibility.unrestricted:
        return
    all_environment_ids = get_environment_ids(copy_for_viewer(incident, FULL_VISIBILITY))
    has_hidden_environments = len(all_environment_ids) > len(get_environment_ids(incident))
    hidden_runs = incident.rollbacks.exclude(pk__in=get_runs(incident).values("pk"))
    if has_hidden_environments or hidden_runs.exists():
        raise ForbiddenError(
            f"This requires access to every environment of {incident.reference}. Ask an administrator."
        )


def copy_for_viewer(incident: Incident, visibility: Visibility) -> Incident:
    """Return a copy of the incident that shows only the environments and runs within `visibility`."""
    restricted = copy(incident)
    restricted.visibility_key = visibility.key
    return restricted


def focus_on_environment(incident: Incident, environment: Environment) -> Incident:
    """Return an in-memory copy of a multi-environment incident, with `environment` as its primary environment.

    This is for code that reads only `incident.environment`, such as charts and rollback planning. Do not save the copy,
    check permissions against it, or pass it to the other functions of this module.
    """
    focused = copy(incident)
    focused.environment = environment
    focused.service = environment.service
    is_additional = environment.pk != incident.environment_id
    if is_additional and incident.suspect and incident.suspect.environment_id != environment.pk:
        # The same release is the suspect here too, even if it was promoted long after the incident began.
        live = environment.live
        focused.suspect = live if live and live.has_same_release(incident.visible_suspect) else None
    return focused


@transaction.atomic
def add_environments(
    incident: Incident, environments: Iterable[Environment], *, by: Actor, impacts: Mapping[UUID, str] | None = None
) -> list[Environment]:
    """Add environments to the incident and return those that were new. `impacts` is keyed by environment ID.

    Idempotent: environments that are already affected are left unchanged and need no permission. Raises
    `ForbiddenError` unless `by` may lead the incident and declare in each new environment, or `InvalidInputError`.
    """
    current = lock_incident(incident)
    affected_ids = set(get_environment_ids(current))
    added = [environment for environment in dict.fromkeys(environments) if environment.pk not in affected_ids]
    if not added:
        return []
    may_lead(by, current).raise_if_denied()
    raise_if_merged(current, by)
    if len(affected_ids) + len(added) > MAX_ENVIRONMENTS:
        raise InvalidInputError(
            f"An incident can affect at most {MAX_ENVIRONMENTS} environments. Nothing was changed.",
            field="environments",
        )

    if not current.resolved_at:
        impact_history.checkpoint(current)  # so that the new environments count as affected only from now on
    impacts = impacts or {}
    for environment in added:
        require_can_affect(current, environment, by=by)
        impact = clean_impact(impacts.get(environment.pk, ""))
        row = AffectedEnvironment.objects.create(
            organisation_id=current.organisation_id, incident=current, environment=environment, impact=impact
        )
        if current.resolved_at:  # a correction after the fact, so it shares the primary environment's history
            impact_history.copy_environment(current, current.environment_id, environment.pk, impact)
            copy_recovery(list_affected_environments(current)[0], row)
        record_event(
            events.ENVIRONMENT_ADDED, environment, by=by, incident=current, environment=str(environment), impact=impact
        )

    # Discard the caller's prefetched rows, which are now stale.
    prefetch_cache = getattr(incident, "_prefetched_objects_cache", {})
    prefetch_cache.pop("affected_environments", None)
    return added


def require_can_affect(incident: Incident, environment: Environment, *, by: Actor) -> None:
    """Raise unless `by` may extend or move the incident to the environment. A hidden one is reported as unknown."""
    if environment.organisation_id != incident.organisation_id or not can_see(by, environment):
        raise InvalidInputError("Service or environment not found.", field="environment", code="unknown_reference")
    may_declare(by, environment).raise_if_denied()
    require_active(environment)
    if environment.archived_at:
        raise ApplicationError(f"{environment} is archived. Nothing was changed. Restore it first.", code="archived")


def clean_impact(impact: str) -> str:
    """Return the impact level, or "" for the default. Raises `InvalidInputError` for an unknown level."""
    if impact and impact not in ImpactLevel.values:
        raise InvalidInputError(f"Impact must be one of: {', '.join(ImpactLevel.values)}.", field="impact")
    return impact


def copy_recovery(source: AffectedEnvironment, target: AffectedEnvironment) -> None:
    target.set_recovery(source.affected_since, source.recovery_time, has_breach=source.has_breach)


def lock_incident(incident: Incident) -> Incident:
    """Lock the incident's row until the transaction ends and return a fresh instance."""
    return Incident.objects.select_for_update(no_key=True).get(pk=incident.pk, organisation_id=incident.organisation_id)
