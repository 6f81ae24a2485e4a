"""Relates a readiness problem to the release, failure or rollback that caused or ended it."""

from __future__ import annotations

from datetime import timedelta

from apps.core.clock import is_recent
from apps.databases.evidence import list_databases
from apps.deployments.models import Deployment, Environment
from apps.deployments.validation import ADDITIVE
from apps.incidents.models import Incident
from apps.readiness.checks.schema import get_incompatibility_cause
from apps.readiness.models import NotifiedCause, Problem
from apps.readiness.results import CheckName
from apps.rollbacks.planning import assess_target

NEW_RELEASE_WINDOW = timedelta(hours=1)
RELEASE_CHECKS = (CheckName.TARGET, CheckName.IMAGES, CheckName.SCHEMA)  # their results follow the live release


def is_part_of_failure(problem: Problem) -> bool:
    """Return whether the problem arose from a failure or its rollback, whose own messages and plans state it."""
    environment = problem.environment
    if problem.check_name not in RELEASE_CHECKS:
        return False
    is_reported = environment.failures.filter(ended_at=None, reported_at__isnull=False).exists()
    return is_reported or environment.rollbacks.filter(incident__in=Incident.objects.active()).exists()


def find_unsafe_version(problem: Problem) -> str:
    """Return the live version if the problem is that this release has just made its own rollback unsafe, or else ""."""
    environment, live = problem.environment, problem.environment.live
    if live is None or problem.cause != get_incompatibility_cause(environment, live):
        return ""
    is_restored = live.live_periods.exclude(ended_at=None).exists()
    is_new = environment.live_since and is_recent(environment.live_since, problem.first_seen_at, NEW_RELEASE_WINDOW)
    return live.version if is_new and not is_restored and _has_broken_schema(live) else ""


def _has_broken_schema(live: Deployment) -> bool:
    """Return whether the release made a breaking schema change, as opposed to inheriting one."""
    if any(migration["kind"] != ADDITIVE for migration in live.migrations):
        return True
    environment = live.environment
    previous_period = environment.live_periods.exclude(deployment=live).order_by("started_at").last()
    if previous_period is None:
        return False
    # After a rollback, the previous release may already have run on the present schema without fitting it.
    present_ids = [database.snapshot_id for database in list_databases(environment.pk) if database.snapshot_id]
    baselines = environment.schema_baselines.filter(live_period=previous_period)
    has_migrated = baselines.exclude(snapshot__in=present_ids).exists()
    return has_migrated and bool(assess_target(previous_period.deployment, live).breaking_changes)


def was_superseded(notified: NotifiedCause, environment: Environment) -> bool:
    """Return whether a schema problem was about a release that has been replaced, which repairs nothing."""
    live_since = environment.live_since
    return notified.check_name == CheckName.SCHEMA and live_since is not None and live_since > notified.notified_at
