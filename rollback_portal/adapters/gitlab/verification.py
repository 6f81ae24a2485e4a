"""GitLab checks: a commit's pipeline, its job and external statuses, and the status of a deployment."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rollback_portal.adapters.gitlab import deployments, refs
from rollback_portal.adapters.gitlab.client import paginate, require_text
from rollback_portal.adapters.gitlab.pipelines import FINISHED_STATUSES
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

AUTOMATED_SOURCES = ("api", "trigger", "pipeline", "parent_pipeline")


def run_check(access: ConnectionConfig, name: str, params: Mapping[str, object]) -> CheckResult:
    checks = {"workflow_run": check_pipeline, "commit_status": check_commit_status, "deployment": check_deployment}
    return checks[name](access, params)


def check_pipeline(access: ConnectionConfig, params: Mapping[str, object]) -> CheckResult:
    """Check the latest pipeline for the commit. API-triggered ones are ignored: they may run another workflow."""
    branch = str(params.get("branch") or refs.get_production_branch(access))
    sha = _resolve_sha(access, branch, params.get("commit"))
    query = {"sha": sha, "ref": branch, "order_by": "id", "sort": "desc"}
    pipelines = [
        candidate
        for candidate in paginate(access, "/pipelines", query, "The pipeline list")
        if dig(candidate, "sha") == sha and dig(candidate, "source") not in AUTOMATED_SOURCES
    ]
    if not pipelines:
        return _build_result(False, f"No pipeline has run for {sha[:7]} on {branch} yet.")

    latest_pipeline = pipelines[0]
    status = require_text(latest_pipeline, "status", expected="a pipeline")
    url = sanitise_text(dig(latest_pipeline, "web_url"))
    if status in FINISHED_STATUSES:
        return _build_result(status == "success", f"The pipeline for {sha[:7]} on {branch} finished: {status} ({url}).")

    progress = status.replace("_", " ")
    if status == "manual":
        progress += ", waiting for a job to be started in GitLab"
    return _build_result(False, f"The pipeline for {sha[:7]} has not finished: {progress} ({url}).")


def check_commit_status(access: ConnectionConfig, params: Mapping[str, object]) -> CheckResult:
    """Check the latest status of each job and external system. Jobs that are allowed to fail count as passed."""
    branch = str(params.get("branch") or refs.get_production_branch(access))
    sha = _resolve_sha(access, branch, params.get("commit"))
    path = f"/repository/commits/{sha}/statuses"
    statuses = list(paginate(access, path, {"ref": branch}, "The commit statuses", in_full=True))
    if any(not isinstance(dig(status, "status"), str) for status in statuses):
        raise ProviderError("Unexpected response from GitLab: expected a list of statuses.")
    if not statuses:
        return _build_result(False, f"No checks reported for {sha[:7]} on {branch} yet.")

    readings = []  # pairs of "done" (passed) or "failed", and a description
    for status in statuses:
        name = sanitise_text(dig(status, "name"))
        readings.append((_get_reading_state(status), f"{name}: {dig(status, 'status')}"))

    failures = [text for state, text in readings if state != "done"]
    passed = not failures
    summary = f"all {len(readings)} passed" if passed else "; ".join(failures)
    message = f"Checks for {sha[:7]} on {branch}: {summary}."
    return CheckResult(passed, message, tuple(readings), is_transient=not passed)


def check_deployment(access: ConnectionConfig, params: Mapping[str, Any]) -> CheckResult:
    """Check that the latest deployment to an environment succeeded."""
    environment = params["environment"]
    deployment = deployments.get_latest_deployment(access, environment, params.get("commit") or "")
    message = f"Deployment of {deployment.sha[:7]} to {environment} has status “{deployment.status}”."
    return _build_result(deployment.status == "success", message)


def _resolve_sha(access: ConnectionConfig, branch: str, commit: object) -> str:
    if commit:
        return refs.resolve_sha(access, str(commit))
    if sha := refs.get_head_sha(access, branch):
        return sha
    raise AccessDeniedError(f"Branch {sanitise_text(branch)} not found on GitLab.")


def _build_result(passed: bool, message: str) -> CheckResult:
    return CheckResult.from_message(passed, message, is_transient=not passed)


def _get_reading_state(status: object) -> str:
    passed = dig(status, "status") in ("success", "skipped", "manual") or dig(status, "allow_failure") is True
    return "done" if passed else "failed"
