"""Learns the catalogues of restore points, and tells each runner which points to keep."""

from __future__ import annotations

from django.db.models import Exists, OuterRef, Q, QuerySet

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.databases.models import PointCatalogue
from apps.databases.restore_points import read_catalogues
from apps.deployments.models import Environment
from apps.providers.connections import load_config
from apps.releases.targets import list_targets
from apps.releases.tracking import get_hosting_connection
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.target_choice import choose_target
from apps.rollbacks.states import FINAL_STATES
from rollback_portal.runner.recovery_protocol import RESTORE_POINTS_KEY
from rollback_portal.sdk.shared.restore_points import POINT, RESTORE_RELEASE, keep_points


def get_environments_with_points() -> QuerySet[Environment]:
    """Include those whose consent was withdrawn, until their catalogues are deleted."""
    has_catalogues = Exists(PointCatalogue.objects.filter(environment=OuterRef("pk")))
    return Environment.objects.active().filter(Q(host_report__has_key=RESTORE_POINTS_KEY) | Q(has_catalogues))


@periodic_task("sync restore points", interval_seconds=10, due=[get_environments_with_points])
def sync_restore_points() -> int:
    """Return the number of environments. A runner is called only if it has a new schema or other points to keep."""
    return len(process_each(get_environments_with_points(), _sync))


def _sync(environment: Environment) -> None:
    if environment.host_state.query_error:  # readiness reports that the runner cannot be reached
        return
    read_catalogues(environment)
    report = environment.host_state.restore_points
    if report is None:
        return
    good_release, point_ids = _get_good_release(environment) or report.good_release, _list_planned_points(environment)
    is_current = good_release == report.good_release and point_ids == sorted(report.kept_points)
    if not is_current and (connection := get_hosting_connection(environment)):
        keep_points(load_config(connection), good_release, point_ids)


def _get_good_release(environment: Environment) -> str:
    """Return the reference of the latest known-good release or, without one, of the default target."""
    targets = list_targets(environment, query_host=False)
    target = next((target for target in targets if target.eligibility.is_known_good), None)
    target = target or choose_target(environment, candidates=targets).candidate
    return target.deployment.reference if target else ""


def _list_planned_points(environment: Environment) -> list[str]:
    runs = environment.rollbacks.exclude(state__in=FINAL_STATES).filter(steps__action=RESTORE_RELEASE.name)
    steps = (find_restore_step(load_plan(run)["steps"]) for run in runs.select_related("plan"))
    return sorted({str(step["parameters"][POINT.name]) for step in steps if step})
