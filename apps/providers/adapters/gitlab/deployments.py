"""GitLab deployments: set a deployment's status, and roll an environment back to an earlier release.

GitLab rolls an environment back by retrying the job of an earlier deployment. Sources: GitLab's OpenAPI document
(deployments, jobs/{job_id}/retry), docs.gitlab.com “Environments: roll back a deployment”.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import outcomes, refs
from apps.providers.adapters.gitlab.client import paginate, require_text, send_write
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

# GitLab's names for the playbook states. It has no status for a superseded deployment.
STATUS_BY_STATE = {
    "error": "failed", "failure": "failed", "inactive": "canceled", "in_progress": "running", "queued": "running",
    "pending": "running", "success": "success",
}  # fmt: skip
IN_PROGRESS_STATUSES = ("created", "running", "blocked")


def list_deployments(access: ConnectionConfig, environment: str) -> list[Any]:
    """Return an environment's recent deployments, newest first. Raises AccessDeniedError if there are none."""
    query = {"environment": environment, "order_by": "id", "sort": "desc"}
    deployments = list(paginate(access, "/deployments", query, "The deployment list"))
    if any(
        not isinstance(dig(deployment, "id"), int) or not isinstance(dig(deployment, "sha"), str)
        for deployment in deployments
    ):
        raise ProviderError("Unexpected response from GitLab: expected a list of deployments.")
    if not deployments:
        raise AccessDeniedError(f"No deployment to {environment} found on GitLab.")
    return deployments


def get_latest_deployment(access: ConnectionConfig, environment: str, commit: str = "") -> Any:
    """Return the latest deployment to an environment, optionally of one commit. Raises ProviderError."""
    matches = [
        deployment
        for deployment in list_deployments(access, environment)
        if not commit or dig(deployment, "sha").startswith(commit)
    ]
    if not matches:
        raise AccessDeniedError(f"No deployment of {commit[:7]} to {environment} found on GitLab.")
    return matches[0]


def _observe_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    parameters = call.parameters
    deployment = get_latest_deployment(access, parameters["environment"], parameters.get("commit") or "")
    status = require_text(deployment, "status", expected="a deployment")
    observed_state = ObservedState.DESIRED if status == STATUS_BY_STATE[parameters["state"]] else ObservedState.OTHER
    message = f"Deployment of {dig(deployment, 'sha')[:7]} to {parameters['environment']} has status “{status}”."
    return Observation(observed_state, message, {"deployment": dig(deployment, "id"), "state": status})


def _set_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    parameters = call.parameters
    deployment = read_prerequisite(
        partial(get_latest_deployment, access, parameters["environment"], parameters.get("commit") or "")
    )
    if dig(deployment, "deployable"):
        message = (
            f"The status of the latest deployment to {parameters['environment']} is set by its CI job and "
            "cannot be changed."
        )
        return rejected_outcome(f"{message} Nothing was changed. Remove this step when using GitLab.")
    desired_status = STATUS_BY_STATE[parameters["state"]]
    response = send_write(access, attempt, "PUT", f"/deployments/{dig(deployment, 'id')}", {"status": desired_status})
    if not response.ok:
        return outcomes.build_failure(
            access, response, f"set the {parameters['environment']} deployment status to “{desired_status}”"
        )
    if dig(response.json(), "status") != desired_status:
        return outcomes.build_unconfirmed(response, f"the status “{desired_status}”")
    message = (
        f"Marked the deployment of {dig(deployment, 'sha')[:7]} to {parameters['environment']} as "
        f"“{desired_status}” on GitLab."
    )
    return outcomes.build_success(response, message, evidence={"deployment": dig(deployment, "id")})


def resolve_rollback_target(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """If the call names no commit, choose the successful release before the latest one."""
    if call.parameters.get("commit"):
        return ResolvedParameters()
    environment = call.parameters["environment"]
    successful = [
        deployment for deployment in list_deployments(access, environment) if dig(deployment, "status") == "success"
    ]
    previous = next(
        (deployment for deployment in successful if dig(deployment, "sha") != dig(successful, 0, "sha")), None
    )
    if previous is None:
        raise AccessDeniedError(f"No earlier successful deployment to {environment} found on GitLab. Specify a commit.")
    message = (
        f"{environment} will be rolled back from {dig(successful, 0, 'sha')[:7]} to "
        f"{dig(previous, 'sha')[:7]} ({dig(previous, 'ref')})."
    )
    return ResolvedParameters({"commit": dig(previous, "sha")}, (("ok", message),))


def _observe_rollback(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the latest successful or in-progress deployment is of the target commit."""
    environment = call.parameters["environment"]
    target_sha = _get_target_sha(access, call)
    deployments = list_deployments(access, environment)
    current = next(
        (deployment for deployment in deployments if dig(deployment, "status") in ("success", *IN_PROGRESS_STATUSES)),
        None,
    )
    if current is None:
        raise AccessDeniedError(f"No deployment to {environment} has succeeded yet.")
    status, sha = dig(current, "status"), dig(current, "sha")
    if sha == target_sha and status in IN_PROGRESS_STATUSES:
        approval_note = " The deployment is waiting for approval in GitLab." if status == "blocked" else ""
        message = f"{sha[:7]} is being deployed to {environment}.{approval_note}"
        # Do not reword "under way": stored baselines are compared with this value to detect drift.
        return Observation(ObservedState.OTHER, message, {"deployed": "under way"}, in_progress=True)
    has_failed = dig(deployments, 0, "sha") == target_sha and dig(deployments, 0, "status") in (
        "failed",
        "canceled",
        "skipped",
    )
    readings = {"failed": f"{dig(deployments, 0, 'id')}"} if has_failed else {}
    observed_state = ObservedState.DESIRED if sha == target_sha else ObservedState.OTHER
    message = f"{environment} is running {sha[:7]}" + (
        f"; the deployment of {target_sha[:7]} failed." if has_failed else "."
    )
    return Observation(observed_state, message, {"deployed": sha}, readings)


def _verify_rollback(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Verify the rollback. A deployment that failed after the baseline is a permanent failure."""
    baseline_failure = (attempt.baseline_readings or {}).get("failed")
    if observation.seen is ObservedState.DESIRED:
        return Verification(VerificationStatus.SATISFIED, observation.summary)
    if observation.readings.get("failed") not in (None, baseline_failure):
        return Verification(VerificationStatus.VIOLATED, f"{observation.summary} See the job log for details.")
    return Verification(VerificationStatus.NOT_YET, observation.summary)


def _roll_back(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Retry the job that deployed the target commit."""
    environment, target_sha = call.parameters["environment"], read_prerequisite(partial(_get_target_sha, access, call))
    deployments = read_prerequisite(partial(list_deployments, access, environment))
    target_deployment = next(
        (
            deployment
            for deployment in deployments
            if (dig(deployment, "sha"), dig(deployment, "status")) == (target_sha, "success")
        ),
        None,
    )
    job_id = dig(target_deployment, "deployable", "id")
    if not isinstance(job_id, int):
        message = f"No GitLab job found that deployed {target_sha[:7]} to {environment}. Nothing was changed."
        return rejected_outcome(
            f"{message} Choose a previously deployed commit, or run a pipeline.", needs_operator=True
        )
    response = send_write(access, attempt, "POST", f"/jobs/{job_id}/retry")
    operation = f"redeploy {target_sha[:7]} to {environment}"
    if not response.ok:
        return outcomes.build_failure(access, response, operation)
    if not isinstance(dig(response.json(), "id"), int):
        return outcomes.build_unconfirmed(response, "a job")
    message = f"GitLab is re-running the job that deployed {target_sha[:7]} to {environment}."
    return outcomes.build_success(
        response, message, evidence={"job": dig(response.json(), "id")}, url=dig(response.json(), "web_url")
    )


def _get_target_sha(access: ConnectionConfig, call: ActionCall) -> str:
    source = str(call.parameters.get("commit") or resolve_rollback_target(access, call).parameters["commit"])
    return refs.resolve_sha(access, source)


STATUS_HANDLER = ActionHandler(_observe_status, _set_status)
ROLLBACK_HANDLER = ActionHandler(_observe_rollback, _roll_back, _verify_rollback)
