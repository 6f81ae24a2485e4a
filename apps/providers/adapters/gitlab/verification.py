"""Answer the checks: how a commit's pipeline ended, what its jobs and statuses say, how a deployment fares."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.gitlab import deployments, refs
from apps.providers.adapters.gitlab.client import listed, text_of
from apps.providers.adapters.gitlab.pipelines import ENDED
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, CheckResult, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

STARTED_BY_PROGRAMS = ("api", "trigger", "pipeline", "parent_pipeline")


def examine(access: Access, name: str, given: Mapping[str, Any]) -> CheckResult:
    """Return what GitLab says to a check. Raises ProviderError."""
    asks = {"workflow_run": pipeline, "commit_status": commit_status, "deployment": deployment}
    return asks[name](access, given)


def pipeline(access: Access, given: Mapping[str, Any]) -> CheckResult:
    """Judge the newest pipeline for exactly the commit; one that a program started may be for another workflow."""
    branch, sha = _commit(access, given)
    query = {"sha": sha, "ref": branch, "order_by": "id", "sort": "desc"}
    found = [one for one in listed(access, "/pipelines", query, "The list of pipelines") if dig(one, "sha") == sha]
    run = next((one for one in found if dig(one, "source") not in STARTED_BY_PROGRAMS), None)
    if run is None:
        return _says(False, f"No pipeline has run for {sha[:7]} of {branch} yet.")
    status, page = text_of(run, "status", what="a pipeline"), quoted(dig(run, "web_url"))
    if status not in ENDED:
        waits = ": it waits until somebody starts a job in GitLab" if status == "manual" else ""
        return _says(False, f"The pipeline for {sha[:7]} is under way: {status.replace('_', ' ')}{waits} ({page}).")
    return _says(status == "success", f"The pipeline for {sha[:7]} of {branch} ended with: {status} ({page}).")


def commit_status(access: Access, given: Mapping[str, Any]) -> CheckResult:
    """Judge the newest status of each job and of each outside system; one that may fail holds nothing up."""
    branch, sha = _commit(access, given)
    statuses = list(listed(access, f"/repository/commits/{sha}/statuses", {"ref": branch}, "The statuses of a commit"))
    if any(not isinstance(dig(one, "status"), str) for one in statuses):
        raise ProviderError("GitLab answered with something that is not a list of statuses.")
    if not statuses:
        return _says(False, f"Nothing has reported about {sha[:7]} of {branch} yet.")
    lines = [(_mark(one), f"{quoted(dig(one, 'name'))}: {dig(one, 'status')}") for one in statuses]
    bad = [text for mark, text in lines if mark != "done"]
    text = "; ".join(bad) or f"all {len(lines)} passed"
    return CheckResult(not bad, f"Checks of {sha[:7]} of {branch}: {text}.", tuple(lines))


def deployment(access: Access, given: Mapping[str, Any]) -> CheckResult:
    """Judge the newest deployment to an environment."""
    environment = given["environment"]
    found = deployments.newest(access, environment, given.get("commit") or "")
    status = text_of(found, "status", what="a deployment")
    return _says(status == "success", f"The deployment of {dig(found, 'sha')[:7]} to {environment} is: {status}.")


def _commit(access: Access, given: Mapping[str, Any]) -> tuple[str, str]:
    branch = str(given.get("branch") or refs.production_branch(access))
    if given.get("commit"):
        return branch, refs.commit_of(access, given["commit"])
    if sha := refs.head(access, branch):
        return branch, sha
    raise Denied(f"GitLab has no branch {quoted(branch)}.")


def _says(holds: bool, text: str) -> CheckResult:
    return CheckResult(holds, text, (("done" if holds else "failed", text),))


def _mark(status: Any) -> str:
    good = dig(status, "status") in ("success", "skipped", "manual") or dig(status, "allow_failure") is True
    return "done" if good else "failed"
