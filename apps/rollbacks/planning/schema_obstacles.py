"""Finds a rollback whose target failed after its plan warned about the schema, and the targets that share the risk."""

from __future__ import annotations

from dataclasses import dataclass, replace
from uuid import UUID

from django.db.models import F, QuerySet

from apps.core.compiled_queries import compiled_query
from apps.databases.sources import DATABASE_ROLES
from apps.deployments.models import Deployment, Environment
from apps.health.status import get_health
from apps.incidents.duplicates import select_survivor_field
from apps.incidents.states import IncidentState
from apps.releases.targets import get_history
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_target
from apps.rollbacks.planning.undo import describe_worse_attempt, is_target_cleared
from apps.rollbacks.states import RollbackState, StepKind, StepState
from apps.timeline.audit_log import get_events_about

MAX_RUNS = 5


@dataclass(frozen=True)
class SchemaObstacle:
    """A run whose target failed. `verdict` has the risks in its plan that remain, and is satisfied after a repair."""

    run: Rollback
    verdict: SchemaVerdict

    @property
    def description(self) -> str:
        return f"{self.verdict.target} failed after {self.run.reference}, whose plan warned about the database."

    def describe_shared_risk(self, target: Deployment) -> str:
        """Return a sentence if the target has the same risk, or is older and cannot be shown to be free of it."""
        if self.verdict.is_satisfied:
            return ""
        if target == self.run.target:
            return "That risk remains."
        verdict = assess_target(target, self.run.previous)
        if set(verdict.incompatible_names) & set(self.verdict.incompatible_names):
            return f"{target.version} has the same risk."
        if verdict.unknown_reason and target.deployed_at <= self.run.target.deployed_at:
            return f"{target.version} is older, and is not known to be compatible."
        return ""


def get_selected_release_id(environment: Environment) -> UUID | None:
    """Return the deployment that the host is set to run. One that cannot start may never become the live one."""
    return environment.desired_id or environment.live_id


def find_schema_obstacle(environment: Environment) -> SchemaObstacle | None:
    """Return the latest such rollback in an open incident, also if it has been undone. Calls no provider."""
    live = environment.live
    if live is None:
        return None
    may_follow_rollback = live.went_live_at != live.served_at or get_selected_release_id(environment) != live.pk
    may_host_database = environment.host_state.reports_processes  # as Compose does
    if not (may_follow_rollback or may_host_database) and environment.connected_roles.isdisjoint(DATABASE_ROLES):
        return None  # saves a query
    for run in _fetch_runs_of_open_incidents(environment.pk):
        plan = load_plan(run)
        if "schema" not in plan:
            continue
        if "schema_risk" in plan and _has_target_failed(run, environment):
            return SchemaObstacle(run, _assess_planned_risks(run, plan))
        is_older_release = run.previous is not None and run.target.deployed_at < run.previous.deployed_at
        if is_older_release and run.state == RollbackState.SUCCEEDED:  # it supersedes any earlier failure
            break
    return None


def _assess_planned_risks(run: Rollback, plan: PlanDocument) -> SchemaVerdict:
    """Return the present verdict on the run's target, limited to the migrations and changes that its plan lists."""
    verdict = assess_target(run.target, run.previous)
    migration_ids = {migration["id"] for migration in plan["schema"]["migrations"]}
    planned = {(change["object"], change["code"]) for change in plan["schema"].get("changes", [])}
    changes = tuple(row for row in verdict.changes if (row.change.key, row.change.code) in planned)
    return replace(
        verdict.with_steps(plan["steps"]),
        migrations=tuple(migration for migration in verdict.migrations if migration.id in migration_ids),
        evidence=replace(verdict.evidence, changes=changes) if verdict.evidence else None,
    )


@compiled_query
def _fetch_runs_of_open_incidents(environment_id: UUID) -> QuerySet[Rollback]:
    runs = filter_started_rollbacks(environment_id).alias(incident_state=select_survivor_field("state"))
    return runs.exclude(incident_state=IncidentState.RESOLVED).select_related("plan", "target", "previous")[:MAX_RUNS]


def describe_shared_obstacle(environment: Environment, target: Deployment) -> str:
    """Return why the target is not suggested after a rollback that failed on the database or did harm, or ""."""
    obstacle = find_schema_obstacle(environment)
    if obstacle and (shared_risk := obstacle.describe_shared_risk(target)):
        return f"{obstacle.description} {shared_risk}"
    return describe_worse_attempt(target) if get_history(target).was_run_target else ""


def filter_started_rollbacks(environment: Environment | UUID) -> QuerySet[Rollback]:
    """Return the approved runs that replace a release, latest first."""
    runs = Rollback.objects.backward().filter(environment=environment, approved_at__isnull=False)
    return runs.filter(previous__isnull=False).exclude(target=F("previous")).order_by("-approved_at")


def _has_target_failed(run: Rollback, environment: Environment) -> bool:
    """Return whether the run switched to its target, which then failed and has not been shown to work since."""
    if run.has_target_recovered or is_target_cleared(run):
        return False
    if run.outcome and run.outcome.is_worse:
        return True
    is_selected = get_selected_release_id(environment) == run.target_id
    if not is_selected and not run.target.live_periods.filter(started_at__gte=run.approved_at).exists():
        return False
    kinds = set(get_events_about(run).values_list("kind", flat=True))
    if events.MADE_WORSE.name in kinds:
        return True
    if events.HELPED.name in kinds:
        return False
    if events.DID_NOT_HELP.name in kinds or run.steps.filter(kind=StepKind.CHECK, state=StepState.FAILED).exists():
        return True
    if not is_selected or run.state in (RollbackState.QUEUED, RollbackState.RUNNING):
        return False
    if environment.live_id != run.target_id:
        return True
    return get_health(environment).is_application_failing
