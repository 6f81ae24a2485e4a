"""Stores the catalogues of a Compose project's restore points, and judges which point fits a release.

The points themselves are part of the host's report, so an environment without any costs no query.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from uuid import UUID

from django.db import transaction
from django.utils import timezone

from apps.databases import events, snapshots
from apps.databases.evidence import assess_changes, select_baseline
from apps.databases.models import BaselineStatus, PointCatalogue
from apps.databases.sources import get_compose_target, get_database_key, get_engines
from apps.deployments.models import Deployment, Environment
from apps.providers.connections import load_config
from apps.providers.models import Connection
from apps.releases.tracking import get_hosting_connection
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.runner.recovery_protocol import RESTORE_POINTS_KEY, DatabasePoint
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange
from rollback_portal.sdk.shared.restore_points import find_point, get_point_time, read_point_catalogue

logger = logging.getLogger(__name__)

MAX_CACHED_COMPARISONS = 64


@dataclass(frozen=True)
class AssessedPoint:
    """A point, and the objects in its catalogue that may break a release."""

    id: str
    taken_at: datetime
    snapshot_id: UUID | None
    breaking_names: tuple[str, ...] = ()


def find_fitting_point(environment: Environment, target: Deployment) -> AssessedPoint | None:
    """Return the target's newest point whose catalogue is compatible with it. Calls no provider."""
    points = _assess_points(environment, target, _list_own_points(environment, target))
    return next((point for point in points if not point.breaking_names), None)


def assess_point(environment: Environment, target: Deployment, point_id: str) -> AssessedPoint | None:
    """Compare any point with the target. Return None if either's catalogue is unknown. Calls no provider."""
    point = find_point(environment.host_state.restore_points, point_id)
    return next(iter(_assess_points(environment, target, [point] if point else [])), None)


def is_own_point(point: DatabasePoint, release: Deployment) -> bool:
    """Return whether the release was running when the point was taken."""
    return point.release in (release.reference, *release.aliases)


def read_catalogues(environment: Environment) -> None:
    """Store the catalogues of new points, and delete those of removed ones. Call it outside a transaction."""
    report = environment.host_state.restore_points
    dumps = [point for point in report.points if not point.safety_copy_name] if report else []
    point_ids = {point.schema_digest: point.id for point in dumps}
    stored_digests = set(environment.point_catalogues.values_list("schema_digest", flat=True))
    if removed_digests := stored_digests - point_ids.keys():
        environment.point_catalogues.filter(schema_digest__in=removed_digests).delete()
    new_digests = point_ids.keys() - stored_digests
    database = _find_readable_database(environment) if new_digests else None
    if database is None:
        return
    connection, _ = database
    for digest in new_digests:
        try:
            catalogue = read_point_catalogue(load_config(connection), point_ids[digest])
        except ProviderError as error:  # one unreadable point must not hide the others
            logger.warning("Could not read the schema of restore point %s: %s", point_ids[digest], error)
            continue
        row = PointCatalogue(
            organisation_id=environment.organisation_id,
            environment=environment,
            schema_digest=digest,
            snapshot_id=snapshots.store_snapshot(environment.organisation_id, catalogue),
        )
        with transaction.atomic():
            PointCatalogue.objects.bulk_create([row], ignore_conflicts=True)
            record_event(events.SCHEMA_STATUS_CHANGED, environment, by=SYSTEM, environment=str(environment))


def _list_own_points(environment: Environment, target: Deployment) -> list[DatabasePoint]:
    """Return the dumps that were taken while the target ran, newest first. Only an undo selects a safety copy."""
    report, now = environment.host_state.restore_points, timezone.now()
    return [
        point
        for point in (report.points if report else ())
        if is_own_point(point, target) and not point.safety_copy_name
        if not point.expires_at or datetime.fromisoformat(point.expires_at) > now
    ]


def _assess_points(environment: Environment, target: Deployment, points: list[DatabasePoint]) -> list[AssessedPoint]:
    """Compare the points with the target's baseline or else with its first point, which precedes any failed migration.

    Without consent to read the schema there are no catalogues, so only a point with the first one's digest is known.
    """
    if not points:
        return []
    snapshot_ids = dict(environment.point_catalogues.values_list("schema_digest", "snapshot"))
    expected_id, expected_digest = _find_baseline_id(environment, target), None
    if expected_id is None and (own_points := _list_own_points(environment, target)):
        expected_digest = own_points[-1].schema_digest
        expected_id = snapshot_ids.get(expected_digest)
    assessed = []
    for point in points:
        snapshot_id = snapshot_ids.get(point.schema_digest)
        if point.schema_digest == expected_digest or (snapshot_id and snapshot_id == expected_id):
            assessed.append(AssessedPoint(point.id, get_point_time(point), snapshot_id))
        elif snapshot_id and expected_id:
            changes = assess_changes(_compare(expected_id, snapshot_id), target)
            names = tuple(dict.fromkeys(row.change.name for row in changes if row.may_break))
            assessed.append(AssessedPoint(point.id, get_point_time(point), snapshot_id, names))
    return assessed


def _find_readable_database(environment: Environment) -> tuple[Connection, str] | None:
    """Return the hosting connection and the name of the points' database, if the runner may read its schema."""
    connection = get_hosting_connection(environment)
    support = get_compose_target(connection).get(RESTORE_POINTS_KEY) if connection else None
    name = str(support.get("database")) if isinstance(support, dict) else ""
    return (connection, name) if connection and name and name in get_engines(connection) else None


def _find_baseline_id(environment: Environment, target: Deployment) -> UUID | None:
    """Return the snapshot that the target was released with, if that is certain."""
    database = _find_readable_database(environment)
    if database is None:
        return None
    baselines = environment.schema_baselines.filter(database_key=get_database_key(*database))
    baseline = select_baseline(baselines.select_related("live_period__deployment").order_by("taken_at"), target)
    if baseline is None or baseline.status != BaselineStatus.CONCLUSIVE or baseline.candidate_id:
        return None
    return baseline.snapshot_id


@lru_cache(MAX_CACHED_COMPARISONS)
def _compare(earlier_id: UUID, later_id: UUID) -> tuple[SchemaChange, ...]:
    """Cached, because snapshots never change."""
    later = snapshots.load_snapshot(later_id)
    return tuple(snapshots.list_changes(earlier_id, later)) if later else (snapshots.UNREADABLE_SNAPSHOT,)
