"""Finds changes to what is measured. Samples from before such a change are not comparable with later ones."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.deployments.events import ENVIRONMENT_CHANGED
from apps.deployments.models import PREVIOUS_THRESHOLD_KEY, Environment, EnvironmentConnection
from apps.providers import events as connection_events
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

_IS_CONNECTION_CHANGE = Q(
    subject_kind="connection",
    kind__in=[connection_events.CHANGED.name, connection_events.CREDENTIALS_REPLACED.name],
    details__has_key="version",  # a rename has no new version
)


def find_last_change(environment: Environment, sources: Collection[str], now: datetime) -> datetime | None:
    """Return when the configuration of one of the data sources last changed, according to the audit log.

    A source is either the public URL, including its version endpoint, or the role of a monitoring connection.
    """
    connection_ids = [str(pk) for pk in _fetch_connection_ids(environment.pk, list(sources))]
    change_times = _fetch_change_times(
        environment.organisation_id, str(environment.pk), connection_ids, now, sources=frozenset(sources)
    )
    return max(change_times, default=None)


@compiled_query
def _fetch_connection_ids(environment_id: UUID, roles: list[str]) -> QuerySet[EnvironmentConnection, UUID]:
    bindings = EnvironmentConnection.objects.filter(EqualsAny("role", roles), environment=environment_id)
    return bindings.values_list("connection", flat=True)


@compiled_query
def _fetch_change_times(
    organisation_id: UUID, environment_id: str, connection_ids: list[str], now: datetime, *, sources: frozenset[str]
) -> QuerySet[Event, datetime]:
    changes = Q(
        subject_kind="environment",
        subject_id=environment_id,
        kind=ENVIRONMENT_CHANGED.name,
        details__sources__has_any_keys=sorted(sources),
    )
    changes |= Q(_IS_CONNECTION_CHANGE, EqualsAny("subject_id", connection_ids))
    matches = Event.objects.filter(changes, organisation_id=organisation_id).annotate(time=corrected_time())
    return matches.filter(time__lte=now).order_by().values_list("time", flat=True)


def get_error_threshold_at(environment: Environment, at: datetime | None) -> float:
    """Return the error threshold that applied at a past time, or the current one for None. At most one query."""
    if at is None or not environment.monitoring_revision:
        return environment.error_threshold_percent
    changes = get_events_about(environment).filter(
        kind=ENVIRONMENT_CHANGED.name, details__has_key=PREVIOUS_THRESHOLD_KEY
    )
    change = changes.alias(time=corrected_time()).filter(time__gt=at).order_by("time").first()
    return float(change.details[PREVIOUS_THRESHOLD_KEY]) if change else environment.error_threshold_percent


def match_connection_changes(connection_id: UUID) -> Q:
    """Match the events that gave a connection other settings or credentials."""
    return _IS_CONNECTION_CHANGE & Q(subject_id=str(connection_id))
