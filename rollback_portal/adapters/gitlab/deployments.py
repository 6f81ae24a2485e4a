"""GitLab deployments: find out what an environment runs, and set a deployment's status.

GitLab creates a deployment with every pipeline, before its job starts, and marks it `blocked` while the job is manual.
An environment runs the successful deployment that finished last, which need not be the one that was created last.

Sources: gitlabhq/gitlabhq app/models/deployment.rb, app/models/environment.rb (`last_deployment`) and
app/finders/deployments_finder.rb.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from rollback_portal.adapters.gitlab import outcomes
from rollback_portal.adapters.gitlab.client import paginate, require_text, send_write
from rollback_portal.sdk.api_client import AccessDeniedError, Query
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

# GitLab's names for the playbook states. It has no status for a superseded deployment.
STATUS_BY_STATE = {
    "error": "failed", "failure": "failed", "inactive": "canceled", "in_progress": "running", "queued": "running",
    "pending": "running", "success": "success",
}  # fmt: skip
# GitLab sorts by `finished_at` only if the list is also filtered by that time and by this status.
SUCCESSFUL_QUERY = {"status": "success", "order_by": "finished_at", "finished_after": "2000-01-01T00:00:00Z"}


@dataclass(frozen=True)
class Deployment:
    """One deployment. `job_id` is None if it was created through the API.

    `job_key` is the pipeline ID and the job name, which a job shares with its retries.
    """

    id: int
    sha: str
    status: str
    job_id: int | None
    job_key: tuple[object, object]
    job_url: str


def iter_recent(access: ConnectionConfig, environment: str) -> Iterator[Deployment]:
    """Yield an environment's deployments, most recently created first. Raises ProviderError."""
    return _iter_deployments(access, {"environment": environment, "order_by": "id"})


def iter_successful(access: ConnectionConfig, environment: str) -> Iterator[Deployment]:
    """Yield an environment's successful deployments, starting with the one that it runs. Raises ProviderError."""
    return _iter_deployments(access, {"environment": environment, **SUCCESSFUL_QUERY})


def _iter_deployments(access: ConnectionConfig, query: Query) -> Iterator[Deployment]:
    for payload in paginate(access, "/deployments", {**query, "sort": "desc"}, "The deployment list"):
        if not isinstance(dig(payload, "id"), int):
            raise ProviderError("Unexpected response from GitLab: expected a list of deployments.")
        job = dig(payload, "deployable")
        yield Deployment(
            id=payload["id"],
            sha=require_text(payload, "sha", expected="a list of deployments"),
            status=require_text(payload, "status", expected="a list of deployments"),
            job_id=job["id"] if isinstance(dig(job, "id"), int) else None,
            job_key=(dig(job, "pipeline", "id"), dig(job, "name")),
            job_url=str(dig(job, "web_url") or ""),
        )


def get_latest_deployment(access: ConnectionConfig, environment: str, commit: str = "") -> Deployment:
    """Return the environment's latest deployment, optionally of one commit. Raises ProviderError.

    A "blocked" deployment is still waiting for a manual job or an approval, so it is returned only as a last resort.
    """
    latest_blocked = None
    for deployment in iter_recent(access, environment):
        if not deployment.sha.startswith(commit):  # an empty `commit` matches every deployment
            continue
        if deployment.status == "blocked":
            if latest_blocked is None:
                latest_blocked = deployment
            continue
        if deployment.status == "success" and not commit:
            # This list is ordered by creation, but the environment runs the deployment that finished last.
            last_finished = next(iter_successful(access, environment), None)
            return last_finished or deployment
        return deployment

    # The list of recent deployments is capped, so it may omit an older successful one.
    for deployment in iter_successful(access, environment):
        if deployment.sha.startswith(commit):
            return deployment
    if latest_blocked:
        return latest_blocked
    commit_note = f" of {commit[:7]}" if commit else ""
    # AccessDeniedError marks any failure that a retry cannot fix.
    raise AccessDeniedError(f"No deployment{commit_note} to {environment} found on GitLab.")


def _observe_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    parameters = call.parameters
    deployment = get_latest_deployment(access, parameters["environment"], parameters.get("commit") or "")
    status = deployment.status
    observed_state = ObservedState.DESIRED if status == STATUS_BY_STATE[parameters["state"]] else ObservedState.OTHER
    message = f"Deployment of {deployment.sha[:7]} to {parameters['environment']} has status “{status}”."
    return Observation(observed_state, message, identity={"deployment": deployment.id, "state": status})


def _set_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    parameters = call.parameters
    deployment = read_prerequisite(
        partial(get_latest_deployment, access, parameters["environment"], parameters.get("commit") or "")
    )
    if deployment.job_id:
        message = (
            f"The status of the latest deployment to {parameters['environment']} is set by its CI job and "
            "cannot be changed."
        )
        return rejected_outcome(f"{message} Nothing was changed. Remove this step when using GitLab.")
    desired_status = STATUS_BY_STATE[parameters["state"]]
    response = send_write(access, attempt, "PUT", f"/deployments/{deployment.id}", {"status": desired_status})
    if not response.ok:
        return outcomes.build_failure(
            access, response, f"set the {parameters['environment']} deployment status to “{desired_status}”"
        )
    if dig(response.json(), "status") != desired_status:
        return outcomes.build_unconfirmed(response, f"the status “{desired_status}”")
    message = (
        f"Marked the deployment of {deployment.sha[:7]} to {parameters['environment']} as “{desired_status}” on GitLab."
    )
    return outcomes.build_success(response, message, evidence={"deployment": deployment.id})


STATUS_HANDLER = ActionHandler(_observe_status, _set_status)
