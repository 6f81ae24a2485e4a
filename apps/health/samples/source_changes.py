"""Finds changes to what is measured. Samples from before such a change are not comparable with later ones."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db.models import Max, Q

from apps.deployments.events import ENVIRONMENT_CHANGED
from apps.deployments.models import PREVIOUS_THRESHOLD_KEY, Environment
from apps.providers import events as connection_events
from apps.timeline.audit_log import get_events_about
from apps.timeline.models import Event


def find_last_change(environment: Environment, sources: Collection[str], now: datetime) -> datetime | None:
    """Return when the configuration of one of the data sources last changed, according to the audit log.

    A source is either the public URL, including its version endpoint, or the role of a monitoring connection.
    """
    changes = Q(
        subject_kind="environment",
        subject_id=str(environment.pk),
        kind=ENVIRONMENT_CHANGED.name,
        details__sources__has_any_keys=list(sources),
    )
    for binding in environment.connections.filter(role__in=sources):
        changes |= match_connection_changes(binding.connection_id)
    matches = Event.objects.filter(changes, organisation_id=environment.organisation_id, occurred_at__lte=now)
    return matches.aggregate(latest=Max("occurred_at"))["latest"]


def get_error_threshold_at(environment: Environment, at: datetime | None) -> float:
    """Return the error threshold that applied at a past time, or the current one for None. At most one query."""
    if at is None or not environment.monitoring_revision:
        return environment.error_threshold_percent
    later_changes = get_events_about(environment).filter(
        kind=ENVIRONMENT_CHANGED.name, occurred_at__gt=at, details__has_key=PREVIOUS_THRESHOLD_KEY
    )
    change = later_changes.order_by("occurred_at").first()
    return float(change.details[PREVIOUS_THRESHOLD_KEY]) if change else environment.error_threshold_percent


def match_connection_changes(connection_id: UUID) -> Q:
    """Match the events that gave a connection other settings or credentials. A rename has no new version."""
    kinds = [connection_events.CHANGED.name, connection_events.CREDENTIALS_REPLACED.name]
    return Q(subject_kind="connection", subject_id=str(connection_id), kind__in=kinds, details__has_key="version")
