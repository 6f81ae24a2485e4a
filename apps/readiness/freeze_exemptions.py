"""Decides which releases a rollback may deploy through the deploy gate during a deployment freeze.

Lifting a freeze takes two users, so a run that one user started can only restore or revert.
"""

from __future__ import annotations

from datetime import datetime

from django.db.models import Q

from apps.core.clock import database_now
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import EffectKind
from apps.releases.gate import has_served, is_release
from apps.releases.identity import ReleaseIdentity, ReleaseName
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import BUILD_WINDOW, get_planned_effects, may_have_built
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState, StepState

REVERT_ACTIONS = ("revert_pull_request", "restore_branch")


def is_exempt(environment: Environment, name: ReleaseName, frozen_since: datetime) -> bool:
    """Return True if a deployment freeze must let this release through, because a rollback is deploying it.

    Lifting a freeze takes two users, so one user must not be able to ship new code through a rollback.
    """
    for run in _list_deploying_runs(environment):
        # The run restores this release. Without a second approver, it must have been live before the freeze.
        is_target = is_release(run.target, name.text, name.commit) and _deploys_target(run)
        if is_target and (_has_second_approver(run) or _served_before(run.target, frozen_since)):
            return True
        # The run merged this commit. Without a second approver, the run must have reverted code.
        is_merged_by_run = _has_merged(run, name.commit_hash)
        if is_merged_by_run and (_has_second_approver(run) or _has_reverted(run)):
            return True
    return False


def _list_deploying_runs(environment: Environment) -> list[Rollback]:
    """Return the rollback in progress, and recently ended ones whose merge or build may still be deploying."""
    ended_recently = Q(
        state__in=[RollbackState.SUCCEEDED, RollbackState.FAILED],
        compensating=False,  # the run did not undo its own changes
        finished_at__gt=database_now() - BUILD_WINDOW,
    )
    in_progress = Q(state__in=EXCLUSIVE_STATES)  # started, and not yet ended
    runs = Rollback.objects.backward().filter(environment=environment)
    runs = runs.filter(in_progress | ended_recently)
    runs = runs.select_related("target__environment", "approval_request", "plan")
    return [run for run in runs if run.state in EXCLUSIVE_STATES or may_have_built(run)]


def _deploys_target(run: Rollback) -> bool:
    """Return False if the live release only stands in for a target, and no step rebuilds it either."""
    return run.target_id != run.previous_id or get_planned_effects(run).find(EffectKind.CONFIGURATION) is not None


def _has_second_approver(run: Rollback) -> bool:
    return run.approval_request.votes.filter(decision="approve").exists()  # a requester cannot vote


def _served_before(deployment: Deployment, cutoff: datetime) -> bool:
    """Return True if there is reliable evidence that the deployment was live before `cutoff`."""
    is_self_reported = not deployment.discovered  # rather than found by polling the hosting provider
    is_reported_after_cutoff = is_self_reported and deployment.created_at >= cutoff
    if is_reported_after_cutoff:
        return False  # its dates could have been backdated
    first_live_at = deployment.served_at or deployment.deployed_at
    return first_live_at < cutoff and has_served(deployment, deployment.environment)


def _has_merged(run: Rollback, commit: str) -> bool:
    merges = [ReleaseIdentity(commit=step.baseline.get("merge_commit", "")) for step in run.steps.all()]
    return any(merge.has_recorded_commit(commit) for merge in merges)


def _has_reverted(run: Rollback) -> bool:
    return run.steps.filter(action__in=REVERT_ACTIONS, state=StepState.SUCCEEDED).exists()
