"""Finds the build that a planned promotion makes live, and asks the deploy gate about it before each request."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from django.db.models import Q

from apps.core.clock import database_now
from apps.deployments.models import SHORT_COMMIT_LENGTH
from apps.releases.identity import ReleaseIdentity
from apps.releases.tracking import poll_host_now
from apps.rollbacks import events
from apps.rollbacks.engine import served_release
from apps.rollbacks.engine.decisions import AskOperator, BeginStep, Decision, Fail, Send, Wait
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.release_gate import list_build_blockers
from apps.rollbacks.states import StepState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, SupportsHosting
from rollback_portal.sdk.contract import Build, ProviderError, Verification

POLL_SECONDS = 5.0
ROLL_FORWARD_ADVICE = "cancel the run and select “Roll forward” on the service's page."


def guard_decision(leased_run: LeasedRun, decision: Decision) -> Decision:
    """Return the decision, unless it would promote a build that does not exist yet or that the deploy gate blocks."""
    if not isinstance(decision, Send | BeginStep):
        return decision
    position = decision.position
    planned_step = leased_run.planned_steps[position]
    if "commit_from" not in planned_step.spec or not (isinstance(decision, Send) or planned_step.is_manual_action):
        return decision
    commit = _get_commit(leased_run, planned_step.spec["commit_from"])
    environment, stored = leased_run.rollback.environment, leased_run.steps[position].baseline.get("build")
    # A pipeline may have registered the build without its commit.
    registered = environment.deployments.filter(reference=stored["reference"]).first() if stored else None
    if commit and (blockers := list_build_blockers(environment, registered.version if registered else commit, commit)):
        message = f"The deploy gate blocks the new build. {' '.join(blockers)}"
        return AskOperator(position, message) if planned_step.is_manual_action else Fail(position, message)
    if planned_step.is_manual_action or stored:
        return decision
    if not commit:
        source = planned_step.spec["commit_from"]
        return Fail(position, f"Step {source} reported no commit. To select the build, {ROLL_FORWARD_ADVICE}")

    try:
        hosted = _find_build(leased_run, planned_step, commit)
    except ProviderError as error:
        return _wait_for_build(leased_run, planned_step, str(error))
    if hosted is None:
        status = f"{planned_step.provider.name} has not finished a new build of {commit[:SHORT_COMMIT_LENGTH]}."
        return _wait_for_build(leased_run, planned_step, status)
    with leased_run.fenced_if_unchanged() as run:
        build = Build(hosted.reference, hosted.commit, url=hosted.page)
        served_release.record_build(run, leased_run.steps, position, build)
        update(leased_run.steps[position], ("baseline",))
    leased_run.planned_steps[position] = planned_step.with_build(hosted.reference)
    return guard_decision(leased_run, decision)  # asks the gate about the build that was found


def add_live_build(leased_run: LeasedRun, position: int, verification: Verification) -> Verification:
    """Add its build to a promotion's successful verification. Polls the host, which knows the release's details."""
    poll_host_now(leased_run.rollback.environment)
    stored = leased_run.steps[position].baseline["build"]
    return replace(verification, build=Build(stored["reference"], stored["commit"], url=stored["url"], is_live=True))


def _get_commit(leased_run: LeasedRun, position: int) -> str:
    """Return the commit that a step merged, or reset the branch to. Return "" if it is unknown."""
    step = leased_run.steps[position]
    if step.state != StepState.SUCCEEDED:
        return ""
    reset_commit = leased_run.planned_steps[position].spec["parameters"].get("commit", "")
    return step.baseline.get("merge_commit") or str(reset_commit)


def _find_build(leased_run: LeasedRun, planned_step: PlannedStep, commit: str) -> HostedDeployment | None:
    """Return the commit's latest build, if it is newer than the live and rolled-back ones. Raises `ProviderError`.

    A pull request that was merged long ago must not bring back its old build.
    """
    run, host = leased_run.rollback, planned_step.provider
    assert isinstance(host, SupportsHosting)
    earlier = run.environment.deployments.filter(Q(pk=run.previous_id) | ~Q(rolled_back_by=""))
    earlier_references = set(earlier.values_list("reference", flat=True))
    for hosted in host.deployments(leased_run.get_access(planned_step)).deployments:  # newest first
        if earlier_references.intersection(hosted.references):
            break
        if hosted.ready and ReleaseIdentity(commit=hosted.commit).has_recorded_commit(commit):
            return hosted
    return None


def _wait_for_build(leased_run: LeasedRun, planned_step: PlannedStep, status: str) -> Decision:
    step, now = leased_run.steps[planned_step.position], database_now()
    if step.started_at and now - step.started_at >= timedelta(seconds=step.timeout_seconds):
        return Fail(step.position, f"{status} Retry the step once the build is ready, or {ROLL_FORWARD_ADVICE}")
    if [reading["text"] for reading in step.readings] != [status]:
        with leased_run.fenced_if_unchanged() as run:
            step = leased_run.steps[planned_step.position]
            step.readings = [{"mark": "running", "text": status}]
            update(step, ("readings",))
            record_run_event(events.STEP_OBSERVED, run, by=SYSTEM, position=step.position, message=status)
    return Wait(now + timedelta(seconds=max(POLL_SECONDS, planned_step.provider.min_poll_seconds)))
