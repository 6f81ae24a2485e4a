"""Finds the run that changed an environment's live release, so that the portal recognises its own changes."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Least
from django.utils import timezone

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import RECOVERY_PURPOSES, Deployment, Environment, build_purpose_filter
from apps.incidents.models import Incident
from apps.releases.identity import ReleaseIdentity, has_same_build
from apps.releases.tracking import ReleaseCause
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.outcomes.commits.builds import is_built_by
from apps.rollbacks.planning.effects import list_switch_steps
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import (
    OPEN_ATTEMPT_STATES,
    POSSIBLY_APPLIED_STATES,
    PROGRESSING_STATES,
    STEP_IN_PROGRESS_STATES,
    StepKind,
    StepState,
)

SETTLE_WINDOW = timedelta(minutes=1)  # host changes this soon after a run are attributed to it
BUILD_WINDOW = timedelta(minutes=30)  # maximum time for a run's merge, build or rollout to go live


def find_release_cause(environment: Environment, deployment: Deployment) -> ReleaseCause:
    """Return the run and incident that best explain why this deployment went live or was replaced."""
    recent_runs = _list_recent_runs(environment)

    # First choice: the latest run that built the deployment, is switching to or from it, or has only just done so.
    is_new = deployment.served_at is None  # anyone may have switched back to a build that was live before
    for run in recent_runs:
        if is_new and may_have_built(run) and is_built_by(run.steps.all(), ReleaseIdentity.from_deployment(deployment)):
            return ReleaseCause(incident=run.incident_id, building_run=run, is_known_built_by_run=True)
        if run.finished_at and timezone.now() - run.finished_at > SETTLE_WINDOW:
            continue
        is_replaced_release = run.previous_id == deployment.pk
        if run.target_id == run.previous_id:  # the live release only stood in for a target
            if is_replaced_release and _may_have_sent(run, "compensate", _list_build_positions(run)):
                return ReleaseCause(run, run.incident_id, is_undo=True)
            continue
        is_target = _switches_to(run, run.acted_at, environment, deployment)
        if is_target or is_replaced_release:
            return _describe_run(run, is_target=is_target)

    # Next: a run that requested the deployment, if the provider is still rolling it out.
    if run := _find_run_with_pending_rollout(environment, deployment):
        return _describe_run(run, is_target=True)

    # Next: a run that started a merge or build, which may have produced the deployment.
    for run in recent_runs:
        if may_have_built(run):
            return ReleaseCause(incident=run.incident_id, building_run=run)

    # No run explains the change, so link it only to the latest open incident.
    open_incidents = Incident.objects.active().affecting(environment).order_by("-started_at")
    return ReleaseCause(incident=open_incidents.values_list("pk", flat=True).first())


def _filter_started_runs(environment_id: UUID) -> QuerySet[Any]:
    """Return the runs that have made a provider call or started a manual step, latest first.

    Each is annotated with `acted_at`, the time when it first did so.
    """
    # `first_call_at` is set only once a call has ended, so also consider calls in progress. `Least` ignores NULLs.
    open_attempts = Attempt.objects.filter(rollback=OuterRef("pk"), state__in=sorted(OPEN_ATTEMPT_STATES))
    manual_steps = Step.objects.filter(rollback=OuterRef("pk"), kind=StepKind.MANUAL).order_by("started_at")
    acted_at = Least(
        "first_call_at",
        Subquery(open_attempts.values("intended_at")[:1]),
        Subquery(manual_steps.values("started_at")[:1]),
    )
    runs = (
        Rollback.objects.filter(environment=environment_id).annotate(acted_at=acted_at).filter(acted_at__isnull=False)
    )
    runs = runs.filter(build_purpose_filter(*RECOVERY_PURPOSES))  # restoring flags never explains a release
    return runs.select_related("plan", "incident", "target", "previous").order_by("-proposed_at")


def _list_recent_runs(environment: Environment) -> list[Any]:
    return _fetch_runs_since(environment.pk, timezone.now() - BUILD_WINDOW)


@compiled_query
def _fetch_runs_since(environment_id: UUID, since: datetime) -> QuerySet[Any]:
    return _filter_started_runs(environment_id).filter(Q(finished_at=None) | Q(finished_at__gt=since))


def _switches_to(run: Rollback, acted_at: datetime, environment: Environment, deployment: Deployment) -> bool:
    """Return True if the deployment is the run's target, or a redeployment of the target's build artefact.

    Some providers roll back by creating a new deployment. `acted_at` is when the run began to make changes.
    """
    target = run.target
    if target is None:
        return False
    has_target_gone_live = target.went_live_at is not None and target.went_live_at >= acted_at
    is_unrelated_release_live = environment.live_id not in (target.pk, run.previous_id, deployment.pk)
    if has_target_gone_live and is_unrelated_release_live:
        return False  # something else has since replaced the target, so the run cannot explain later changes
    if deployment == target:
        return True
    if run.previous and has_same_build(run.previous, target):  # `previous` was live before the run
        return False  # the run changes only configuration, so a matching artefact could belong to either release
    return deployment.created_at >= acted_at and has_same_build(deployment, target)


def _find_run_with_pending_rollout(environment: Environment, deployment: Deployment) -> Rollback | None:
    """Return the latest run if it requested this deployment and the provider is still rolling it out, else None."""
    is_rolling_out = environment.desired_id == deployment.pk
    if not is_rolling_out:
        return None
    # If the rollout is stuck, the run that requested it may have finished long ago.
    runs = _filter_started_runs(environment.pk)[:1] if environment.stuck_reason else _list_recent_runs(environment)
    run = next(iter(runs), None)
    if run is None or run.target_id != deployment.pk:
        return None
    if environment.live_since and environment.live_since > run.acted_at:
        return None  # the live release has changed since the run
    has_requested_switch = _may_have_sent(run, kind="apply", positions=_list_switch_positions(run))
    return run if has_requested_switch else None


def _describe_run(run: Rollback, *, is_target: bool) -> ReleaseCause:
    """Attribute a release change to the run, with the progress of its steps that switch traffic.

    `is_target` is True if the run switches to the deployment in question, and False if it switches away from it.
    """
    positions = _list_switch_positions(run)
    has_requested_undo = _may_have_sent(run, "compensate", positions)
    is_switching_back = has_requested_undo and not is_target  # undoing a switch away from the deployment restores it
    return ReleaseCause(
        run,
        run.incident_id,
        is_target=is_target,
        is_undo=is_switching_back,
        is_in_progress=run.state in PROGRESSING_STATES,
        is_switch_done=run.steps.filter(
            position__in=positions, kind=StepKind.ACTION, state=StepState.SUCCEEDED, compensated=False
        ).exists(),
    )


def _list_switch_positions(run: Rollback) -> list[int]:
    return [step["position"] for step in load_plan(run)["steps"] if step.get("serves_traffic")]


def may_have_built(run: Rollback) -> bool:
    """Return True if the run merged, built or started something that may become a release."""
    return _may_have_sent(run, "apply", _list_build_positions(run))


def is_awaiting_pipeline(run: Rollback) -> bool:
    """Return True while a step merges, builds or switches by hand, so that a pipeline may be deploying for the run."""
    switches = list_switch_steps(load_plan(run), assume_switch=True)
    positions = _list_build_positions(run) + [step["position"] for step in switches if step["kind"] == StepKind.MANUAL]
    return run.steps.filter(position__in=positions, state__in=STEP_IN_PROGRESS_STATES).exists()


def _list_build_positions(run: Rollback) -> list[int]:
    """Return the steps that may change the release, but do not switch traffic to a known target."""
    steps = load_plan(run)["steps"]
    return [step["position"] for step in steps if step.get("changes_release") and not step.get("serves_traffic")]


def _may_have_sent(run: Rollback, kind: str, positions: list[int]) -> bool:
    return run.attempts.filter(position__in=positions, kind=kind, state__in=sorted(POSSIBLY_APPLIED_STATES)).exists()
