"""Finds the restore to recommend when no release fits the database, or says how to get a point. Calls no provider."""

from __future__ import annotations

from datetime import datetime

from apps.databases.restore_points import AssessedPoint, find_fitting_point
from apps.databases.sources import COMPOSE_PROVIDER
from apps.deployments.models import Environment
from apps.providers.registry import get_provider
from apps.releases.targets import Target
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.restore_steps import can_add_restore
from apps.rollbacks.planning.schema_compatibility import assess_live_release
from apps.rollbacks.planning.schema_conflicts import RecommendedRollback, SchemaConflict, list_switching_playbooks
from apps.rollbacks.planning.target_risk import RiskCode, select_worst_risk
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.recovery_protocol import ENABLE_RESTORE_POINTS_COMMAND, TAKE_RESTORE_POINT_COMMAND
from rollback_portal.sdk.shared.restore_points import RESTORE_RELEASE


def recommend_restore(environment: Environment, target: Target, reason: str) -> RecommendedRollback | None:
    """Return the restore of the target's fitting point, if it has one. `reason` says why a switch is not enough."""
    point = find_fitting_point(environment, target.deployment)
    return _build_recommendation(environment, target, point, reason) if point else None


def recommend_live_restore(environment: Environment, live: Target, failed_at: datetime) -> RecommendedRollback | None:
    """Return the restore of the live release's point, if a later migration ran without its release and broke it."""
    point = find_fitting_point(environment, live.deployment)
    if point is None or failed_at < point.taken_at:
        return None
    verdict = assess_live_release(live.deployment)
    present_ids = [database.snapshot_id for database in verdict.evidence.databases] if verdict.evidence else []
    if verdict.is_satisfied or point.snapshot_id in present_ids:
        return None
    return _build_recommendation(environment, live, point, f"{verdict.loss}.")


def _build_recommendation(
    environment: Environment, target: Target, point: AssessedPoint, reason: str
) -> RecommendedRollback | None:
    playbook = next(filter(can_add_restore, list_switching_playbooks(environment)), None)
    risk = select_worst_risk(environment, target, None)
    if playbook is None or (risk and risk.code is RiskCode.UNAVAILABLE) or _was_undone(environment, target, point):
        return None
    return RecommendedRollback(target, risk, reason, playbook.slug, restore_point=point)


def _was_undone(environment: Environment, target: Target, point: AssessedPoint) -> bool:
    """Return whether people have tried this restore and reversed it."""
    runs = Rollback.objects.filter(environment=environment, approved_at__gte=point.taken_at)
    restores = runs.filter(target=target.deployment, steps__action=RESTORE_RELEASE.name, undoes_id=None)
    return runs.filter(undoes_id__in=restores.values("pk")).exists()


def describe_missing_point(environment: Environment, conflict: SchemaConflict) -> str:
    """Tell a Compose team how to get restore points, if the target that does not fit has none. Otherwise return ""."""
    host_state, verdict = environment.host_state, conflict.verdict
    if find_fitting_point(environment, conflict.target.deployment):
        return ""
    if host_state.restore_points is not None:
        return (
            f"No restore point is known to fit {verdict.target}. For later releases, run "
            f"“{TAKE_RESTORE_POINT_COMMAND}” in the deploy script, before any migration."
        )
    engines = {database.engine for database in verdict.evidence.databases} if verdict.evidence else set()
    if host_state.host_name != get_provider(COMPOSE_PROVIDER).name or (
        engines and DatabaseEngine.POSTGRES not in engines
    ):
        return ""
    return f"To be able to restore a Postgres database after later releases, run “{ENABLE_RESTORE_POINTS_COMMAND}”."
