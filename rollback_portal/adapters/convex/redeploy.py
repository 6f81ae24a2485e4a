"""Redeploys a commit through the team's own pipeline, because Convex keeps no earlier deployments.

The pipeline is a GitHub workflow that takes a `commit` input, checks it out and runs `npx convex deploy`. A query
function in the deployment reports the running commit.
"""

from __future__ import annotations

import re
from typing import Any

from rollback_portal.adapters.convex import client
from rollback_portal.adapters.convex.client import API, PIPELINE_API
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.outcomes import ambiguous_outcome, classify_error_response, dig, sanitise_text

_COMMIT_RE = re.compile(r"[0-9a-f]{7,40}\Z")
_PIPELINE_RE = re.compile(r"([\w.-]+)/([\w.-]+)/([\w.-]+)\Z")


def get_commit_error(commit: str) -> str:
    """Return an error message if the text is not a commit SHA, otherwise an empty string."""
    if _COMMIT_RE.match(commit):
        return ""
    return f"Invalid commit SHA “{sanitise_text(commit)}”: expected 7 to 40 lowercase hex digits."


def get_workflow_path(access: ConnectionConfig) -> str:
    """Return the workflow's API path. Raises ProviderError if no pipeline is configured."""
    match = _PIPELINE_RE.match(access.settings.get("pipeline", "").strip())
    if not match or ".." in match.groups():
        raise ProviderError("The connection has no valid pipeline. Use the format owner/repository/workflow.yml.")
    owner, repository, name = match.groups()
    return f"/repos/{owner}/{repository}/actions/workflows/{name}"


def get_running_commit(access: ConnectionConfig) -> str:
    """Return the commit that the deployment reports. Raises ProviderError."""
    function_name = access.settings.get("version_query", "").strip()
    if not function_name:
        raise ProviderError("The connection has no version query (“version_query”).")
    value: Any = client.run_query(API, access, function_name)
    commit = dig(value, "commit") if isinstance(value, dict) else value
    if not isinstance(commit, str) or not _COMMIT_RE.match(commit.lower()):
        raise ProviderError(f"{function_name} returned “{sanitise_text(value)}”; expected a commit SHA.")
    return commit.lower()


def observe_commit(access: ConnectionConfig, commit: str) -> Observation:
    """Report whether the deployment runs the commit. Raises ProviderError."""
    running_commit = get_running_commit(access)
    is_running = running_commit.startswith(commit) or commit.startswith(running_commit)  # either may be abbreviated
    observed_state = ObservedState.DESIRED if is_running else ObservedState.OTHER
    return Observation(
        observed_state,
        f"Convex is running commit {running_commit[:12]}.",
        identity={"commit": running_commit},
        readings={"commit": running_commit},
    )


def dispatch_pipeline(access: ConnectionConfig, attempt: AttemptContext, commit: str) -> Outcome:
    """Start the pipeline for the commit. Raises NotSentError, ResponseLostError or ProviderError."""
    ref = access.settings.get("pipeline_ref", "").strip() or "main"
    path = f"{get_workflow_path(access)}/dispatches"
    body = {"ref": ref, "inputs": {"commit": commit}}
    response = PIPELINE_API.mutate(client.get_pipeline_config(access), attempt, "POST", path, body=body)
    if not response.ok:
        return classify_error_response(
            response, f"start the pipeline for {commit}", PIPELINE_API.extract_error_text(access, response)
        )
    payload: Any = response.json() if response.body.strip() else {}
    # A successful response is empty or describes the workflow run. GitHub uses "message" for errors.
    if not isinstance(payload, dict) or "error" in payload or "message" in payload:
        return ambiguous_outcome(
            f"GitHub returned {response.status} but did not confirm that the pipeline started.", response
        )
    run_url = dig(payload, "html_url")
    message = f"Pipeline triggered for {commit}. The deployment is pending."
    return Outcome(
        OutcomeKind.SUCCEEDED, message, status=response.status, external_url=run_url if isinstance(run_url, str) else ""
    )
