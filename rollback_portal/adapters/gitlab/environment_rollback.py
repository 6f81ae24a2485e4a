"""Rolls a GitLab environment back by retrying the job of an earlier deployment.

A job can be retried only once. The retry is a new job with the same name in the same pipeline, and has its own
deployment. Sources: gitlabhq/gitlabhq app/models/ci/processable.rb (`retryable?`), app/services/ci/retry_job_service.rb
and lib/api/ci/jobs.rb.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from rollback_portal.adapters.gitlab import ci_settings, outcomes, refs
from rollback_portal.adapters.gitlab.client import extract_error_text, get_project, send_write
from rollback_portal.adapters.gitlab.deployments import Deployment, iter_recent, iter_successful
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Observation,
    ObservedState,
    Outcome,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

IN_PROGRESS_STATUSES = ("created", "running", "blocked")
FAILED_STATUSES = ("failed", "canceled", "skipped")
NOT_RETRYABLE_ERROR = "job is not retryable"  # the status is 403, as for a missing permission, and there is no code


@dataclass(frozen=True)
class RollbackState:
    """The deployments that matter when rolling an environment back to `target_sha`.

    `latest_retry` is the latest run of the job that last deployed the target, or None if no job has. `competing` is a
    newer deployment of another commit that is running now.
    """

    environment: str
    target_sha: str
    current: Deployment
    latest_retry: Deployment | None
    competing: Deployment | None

    @property
    def is_outdated(self) -> bool:
        """True if GitLab considers the job outdated, because a later deployment of another commit has succeeded."""
        job = self.latest_retry
        return job is not None and job.id < self.current.id and job.sha != self.current.sha


def resolve_rollback_target(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Choose the previous release if the call names no commit, and warn about anything that blocks the rollback."""
    state = _read_state(access, call)
    blocker = _get_blocker(access, state)
    notes = [("warning", blocker)] if blocker else []
    if call.parameters.get("commit"):
        return ResolvedParameters(notes=notes)
    message = f"{state.environment} will be rolled back from {state.current.sha[:7]} to {state.target_sha[:7]}."
    return ResolvedParameters(parameters={"commit": state.target_sha}, notes=[("ok", message), *notes])


def _read_state(access: ConnectionConfig, call: ActionCall) -> RollbackState:
    """Read the environment's deployments. The target is the call's commit, or else the previously deployed one.

    If there is nothing to roll back to, raises AccessDeniedError, which tells the caller that retrying will not help.
    """
    environment = call.parameters["environment"]
    successful = list(iter_successful(access, environment))  # latest first
    if not successful:
        raise AccessDeniedError(f"No successful deployment to {environment} found on GitLab.")
    current = successful[0]
    recent = list(iter_recent(access, environment))  # in any status

    earlier_shas = [deployment.sha for deployment in successful if deployment.sha != current.sha]
    if commit := call.parameters.get("commit"):
        target_sha = refs.resolve_sha(access, commit)
    elif earlier_shas:
        target_sha = earlier_shas[0]
    else:
        raise AccessDeniedError(f"No earlier successful deployment to {environment} found on GitLab. Specify a commit.")

    # A deployment of another commit that is running now could overwrite the rollback.
    newer_running = [
        deployment for deployment in recent if deployment.status == "running" and deployment.id > current.id
    ]
    competing = next((deployment for deployment in newer_running if deployment.sha != target_sha), None)
    latest_retry = _find_latest_retry(target_sha, successful, recent)
    return RollbackState(environment, target_sha, current, latest_retry, competing)


def _find_latest_retry(sha: str, successful: list[Deployment], recent: list[Deployment]) -> Deployment | None:
    """Return the latest run of the CI job that last deployed the commit, or None if no job has deployed it."""
    original = next((deployment for deployment in successful if deployment.sha == sha and deployment.job_id), None)
    if original is None:
        return None
    # Retries of a job share its `job_key`: the pipeline ID and the job name.
    return next((deployment for deployment in recent if deployment.job_key == original.job_key), original)


def _get_blocker(access: ConnectionConfig, state: RollbackState) -> str:
    """Return the reason why the job cannot be retried, or "" if none is known. Raises ProviderError."""
    if state.latest_retry is None:
        return (
            f"No GitLab job found that deployed {state.target_sha[:7]} to {state.environment}. Choose a previously "
            "deployed commit, or run a pipeline."
        )
    # GitLab restricts retrying a job only if another commit has been deployed since, which makes the job "outdated".
    return ci_settings.get_rollback_blocker(get_project(access)) if state.is_outdated else ""


def _observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the environment runs the target commit, or is being rolled back to it."""
    state = _read_state(access, call)
    job_run = state.latest_retry  # the latest run of the CI job that deployed the target
    target = state.target_sha[:7]
    if job_run and job_run.status in IN_PROGRESS_STATUSES:
        approval_note = " The deployment is waiting for approval in GitLab." if job_run.status == "blocked" else ""
        message = f"{target} is being deployed to {state.environment}.{approval_note}"
        # Do not reword "under way": `identity` is compared with stored observations to detect outside changes.
        return Observation(ObservedState.OTHER, message, identity={"deployed": "under way"}, in_progress=True)

    message = f"{state.environment} is running {state.current.sha[:7]}."
    readings = {}
    if job_run and job_run.status in FAILED_STATUSES:
        message += f" The latest deployment of {target} has status “{job_run.status}”."
        readings["failed"] = str(job_run.id)  # lets `_verify` tell a new failure from one that predates the step
    if state.competing:
        message += f" A deployment of {state.competing.sha[:7]} is in progress."
    is_desired = state.current.sha == state.target_sha and not state.competing
    observed_state = ObservedState.DESIRED if is_desired else ObservedState.OTHER
    return Observation(observed_state, message, identity={"deployed": state.current.sha}, readings=readings)


def _verify(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Verify the rollback from the latest observation. A deployment that had failed before this step is ignored."""
    if observation.state is ObservedState.DESIRED:
        return Verification(VerificationStatus.SATISFIED, observation.summary)
    readings_before_step = attempt.baseline_readings or {}
    failed_deployment_id = observation.readings.get("failed")
    if failed_deployment_id is not None and failed_deployment_id != readings_before_step.get("failed"):
        return Verification(VerificationStatus.VIOLATED, f"{observation.summary} See the job log for details.")
    return Verification(VerificationStatus.NOT_YET, observation.summary)


def _apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Roll back by re-running the CI job that deployed the target commit, unless that job is already running."""
    state = read_prerequisite(partial(_read_state, access, call))
    latest_run = state.latest_retry  # the job's latest retry, or else its original run
    blocker = read_prerequisite(partial(_get_blocker, access, state))  # always set if there is no such job
    if latest_run is None or blocker:
        return rejected_outcome(f"{blocker} Nothing was changed.", needs_operator=True)
    subject = f"{state.target_sha[:7]} to {state.environment}"
    if latest_run.status in IN_PROGRESS_STATUSES:
        message = f"GitLab is already re-running the job that deployed {subject}."
        return outcomes.build_already_applied(message, evidence={"job": latest_run.job_id}, url=latest_run.job_url)

    response = send_write(access, attempt, "POST", f"/jobs/{latest_run.job_id}/retry")
    if not response.ok:
        return _build_retry_failure(access, response, subject)
    job_id = dig(response.json(), "id")
    if not isinstance(job_id, int):
        return outcomes.build_unconfirmed(response, "a job")
    message = f"GitLab is re-running the job that deployed {subject}."
    return outcomes.build_success(response, message, evidence={"job": job_id}, url=dig(response.json(), "web_url"))


def _build_retry_failure(access: ConnectionConfig, response: Response, subject: str) -> Outcome:
    error_text = extract_error_text(access, response)
    if response.status != 403 or NOT_RETRYABLE_ERROR not in error_text.lower():
        return outcomes.build_failure(access, response, f"redeploy {subject}")
    message = (
        f"GitLab cannot retry the job that deployed {subject}. The job is archived, its deployment was rejected, or "
        "someone else has just retried it. Nothing was changed. Check the job in GitLab, or run a new pipeline for "
        "that commit."
    )
    return rejected_outcome(
        message, needs_operator=True, response=response, error_text=error_text, category=ErrorCategory.REJECTED
    )


ROLLBACK_HANDLER = ActionHandler(_observe, _apply, _verify)
