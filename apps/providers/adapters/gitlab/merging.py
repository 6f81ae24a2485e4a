"""Merge a GitLab merge request: immediately, when its pipeline passes, or through a merge train.

Sources: GitLab's OpenAPI document (merge_requests/{iid}/merge), gitlabhq/gitlabhq ee/lib/api/merge_trains.rb.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import merge_requests, outcomes, refs
from apps.providers.adapters.gitlab.client import extract_error_text, get_json, send_write
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

PENDING_MERGE_STATUSES = ("unchecked", "checking", "preparing", "approvals_syncing")  # not evaluated yet
RUNNING_STATUSES = ("created", "waiting_for_resource", "preparing", "pending", "running", "scheduled")
FAILED_STATUSES = ("failed", "canceled", "skipped")
MERGE_FAILURE_KEY = "why it is not merged"


def _observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    merge_request = _find_merge_request(access, call)
    if merge_request is None:
        summary = f"There is no merge request for {_describe_target(call)} yet; it is looked for when this step runs."
        return Observation(ObservedState.UNREADABLE, summary)
    number, title, state = (
        dig(merge_request, "iid"),
        sanitise_text(dig(merge_request, "title")),
        dig(merge_request, "state"),
    )
    if state == "merged":
        return Observation(
            ObservedState.DESIRED, f"The merge request !{number} ({title}) is merged.", {"merged": "yes"}
        )
    if state == "closed":
        summary = f"The merge request !{number} ({title}) was closed without being merged."
        return Observation(ObservedState.OTHER, summary, {"merged": "closed"})
    identity = {"merged": "no", "head": refs.require_text(merge_request, "sha", expected="a merge request")}
    if merge_error := sanitise_text(dig(merge_request, "merge_error")):
        return Observation(
            ObservedState.OTHER,
            f"GitLab did not merge !{number}: “{merge_error}”.",
            identity,
            {MERGE_FAILURE_KEY: merge_error},
        )
    if dig(merge_request, "merge_when_pipeline_succeeds"):
        summary = f"The merge request !{number} ({title}) is merged as soon as its checks have passed."
        return Observation(ObservedState.OTHER, summary, identity)
    pipeline_status = dig(merge_request, "head_pipeline", "status")
    if dig(merge_request, "detailed_merge_status") == "ci_must_pass" and pipeline_status in FAILED_STATUSES:
        summary = f"The merge request !{number} ({title}) is open, and its pipeline ended with: {pipeline_status}."
        return Observation(
            ObservedState.OTHER, summary, identity, {MERGE_FAILURE_KEY: f"its pipeline ended with: {pipeline_status}"}
        )
    return Observation(ObservedState.OTHER, f"The merge request !{number} ({title}) is open.", identity)


def _verify(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Verify the merge. A merge error or failed pipeline is a violation, because GitLab will not retry it."""
    if observation.seen is ObservedState.DESIRED:
        return Verification(VerificationStatus.SATISFIED, observation.summary)
    if MERGE_FAILURE_KEY in observation.readings:
        return Verification(
            VerificationStatus.VIOLATED, f"{observation.summary} It is not merged. Look at the checks it failed."
        )
    return Verification(VerificationStatus.NOT_YET, observation.summary)


def _apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Merge exactly the head commit that was read. If its pipeline is still running, enable auto-merge."""
    merge_request = read_prerequisite(partial(_find_merge_request, access, call))
    if merge_request is None:
        return rejected_outcome(
            f"There is no merge request for {_describe_target(call)}. Nothing was changed. Open it first."
        )
    number = int(dig(merge_request, "iid"))
    details = read_prerequisite(partial(merge_requests.get_merge_request, access, number))  # lists omit the pipeline
    body: dict[str, Any] = {"sha": dig(details, "sha")}
    if method := call.parameters.get("method"):
        body["squash"] = method == "squash"
    if dig(read_prerequisite(partial(get_json, access, "", subject="The project")), "merge_trains_enabled"):
        return _add_to_merge_train(access, attempt, details, body)
    if dig(details, "head_pipeline", "status") in RUNNING_STATUSES:
        body["merge_when_pipeline_succeeds"] = True  # `auto_merge` in every version
    response = send_write(access, attempt, "PUT", f"/merge_requests/{number}/merge", body)
    if not response.ok:
        return _build_merge_failure(access, response, details)
    is_merged, auto_merge = (
        dig(response.json(), "state") == "merged",
        dig(response.json(), "merge_when_pipeline_succeeds"),
    )
    if dig(response.json(), "iid") != number or not (is_merged or auto_merge):
        return outcomes.build_unconfirmed(response, "the merge")
    result_text = "merged it" if is_merged else "merges it when its pipeline has passed"
    message = f"GitLab took the merge request !{number} and {result_text}."
    return outcomes.build_success(response, message, url=dig(details, "web_url"))


def _add_to_merge_train(
    access: ConnectionConfig, attempt: AttemptContext, merge_request: Any, body: dict[str, Any]
) -> Outcome:
    """Add the merge request to the merge train, immediately or when its own pipeline passes."""
    number = dig(merge_request, "iid")
    body["auto_merge"] = dig(merge_request, "head_pipeline", "status") in RUNNING_STATUSES
    response = send_write(access, attempt, "POST", f"/merge_trains/merge_requests/{number}", body)
    if response.status not in (201, 202):
        return _build_merge_failure(access, response, merge_request)
    message = (
        f"GitLab put the merge request !{number} on the merge train, and merges it when the train's checks have passed."
    )
    return outcomes.build_success(response, message, url=dig(merge_request, "web_url"))


def _build_merge_failure(access: ConnectionConfig, response: Response, merge_request: Any) -> Outcome:
    """Return the outcome of a rejected merge, using `detailed_merge_status` to explain it."""
    number, merge_status = dig(merge_request, "iid"), str(dig(merge_request, "detailed_merge_status") or "")
    error_text = extract_error_text(access, response)
    head_changed = response.status == 409 and "sha" in error_text.lower()
    if head_changed or (response.status in (405, 406, 422) and merge_status in PENDING_MERGE_STATUSES):
        message = f"The merge request !{number} was changed just now, or GitLab still looks at it: “{error_text}”."
        return Outcome(OutcomeKind.RETRY_LATER, f"{message} It was not merged.", response.status, 3.0, retryable=True)
    if response.status in (400, 405, 406, 409, 422):
        status_note = f" Its state there is: {merge_status.replace('_', ' ')}." if merge_status else ""
        message = (
            f"GitLab does not merge the merge request !{number}: “{error_text}”.{status_note} Nothing was changed."
        )
        return rejected_outcome(
            f"{message} Settle that on its page, then try again.", needs_operator=True, response=response
        )
    return outcomes.build_failure(access, response, f"merge the merge request !{number}")


def _find_merge_request(access: ConnectionConfig, call: ActionCall) -> Any:
    """Return the merge request identified by `pull_request`, `branch` or `reverts`, or None."""
    params = call.parameters
    if params.get("pull_request") is not None:
        return merge_requests.get_merge_request(access, int(params["pull_request"]))
    if branch := params.get("branch"):
        merge_request = merge_requests.find_for_branch(access, branch, state="all")
    else:
        merge_request = merge_requests.find_revert(access, int(params["reverts"]), None)
    return merge_request and merge_requests.get_merge_request(access, int(dig(merge_request, "iid")))


def _describe_target(call: ActionCall) -> str:
    params = call.parameters
    return f"the branch {params['branch']}" if params.get("branch") else f"the revert of !{params.get('reverts')}"


MERGE_HANDLER = ActionHandler(_observe, _apply, _verify)
