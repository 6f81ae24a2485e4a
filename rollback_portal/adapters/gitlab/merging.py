"""Merge a GitLab merge request: immediately, when its pipeline passes, or through a merge train.

Sources: GitLab's OpenAPI document (merge_requests/{iid}/merge), gitlabhq/gitlabhq ee/lib/api/merge_trains.rb.
"""

from __future__ import annotations

from functools import partial

from rollback_portal.adapters.gitlab import merge_requests, outcomes, refs
from rollback_portal.adapters.gitlab.client import extract_error_text, get_project, send_write
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

PENDING_MERGE_STATUSES = ("unchecked", "checking", "preparing", "approvals_syncing")  # not evaluated yet
RUNNING_STATUSES = ("created", "waiting_for_resource", "preparing", "pending", "running", "scheduled")
FAILED_STATUSES = ("failed", "canceled", "skipped")
MERGE_COMMIT_KEY = "merge commit"
MERGE_FAILURE_KEY = "why it is not merged"


def _observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the merge request is merged. `identity` is compared between reads to detect outside changes."""
    merge_request = _find_merge_request(access, call)
    if merge_request is None:
        summary = f"No merge request found for {_describe_target(call)} yet. The step will check again when it runs."
        return Observation(ObservedState.UNREADABLE, summary)
    number = dig(merge_request, "iid")
    state = dig(merge_request, "state")
    title = sanitise_text(dig(merge_request, "title"))
    if state == "merged":
        summary = f"Merge request !{number} ({title}) is merged."
        readings = {MERGE_COMMIT_KEY: _get_merge_commit(merge_request)}
        return Observation(ObservedState.DESIRED, summary, identity={"merged": "yes"}, readings=readings)
    if state == "closed":
        summary = f"Merge request !{number} ({title}) was closed without merging."
        return Observation(ObservedState.OTHER, summary, identity={"merged": "closed"})
    return _observe_open(merge_request, number, title)


def _get_merge_commit(merge_request: object) -> str:
    """Return the target branch's head after the merge. A fast-forward merge creates no commit of its own."""
    created_commit = dig(merge_request, "merge_commit_sha") or dig(merge_request, "squash_commit_sha")
    return str(created_commit or dig(merge_request, "sha") or "")


def _observe_open(merge_request: object, number: int, title: str) -> Observation:
    """Report why an open merge request is not merged yet. If it cannot merge, `MERGE_FAILURE_KEY` holds the reason."""
    identity = {"merged": "no", "head": refs.require_text(merge_request, "sha", expected="a merge request")}
    if merge_error := sanitise_text(dig(merge_request, "merge_error")):
        return Observation(
            ObservedState.OTHER,
            f"GitLab could not merge !{number}: “{merge_error}”.",
            identity,
            readings={MERGE_FAILURE_KEY: merge_error},
        )
    if dig(merge_request, "merge_when_pipeline_succeeds"):
        summary = f"Merge request !{number} ({title}) will be merged when its checks pass."
        return Observation(ObservedState.OTHER, summary, identity)
    pipeline_status = dig(merge_request, "head_pipeline", "status")
    if dig(merge_request, "detailed_merge_status") == "ci_must_pass" and pipeline_status in FAILED_STATUSES:
        summary = (
            f"Merge request !{number} ({title}) is open, and its pipeline finished with status “{pipeline_status}”."
        )
        return Observation(
            ObservedState.OTHER,
            summary,
            identity,
            readings={MERGE_FAILURE_KEY: f"its pipeline ended with: {pipeline_status}"},
        )
    return Observation(ObservedState.OTHER, f"Merge request !{number} ({title}) is open.", identity)


def _verify(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Verify the merge. A merge error or failed pipeline is a violation, because GitLab will not retry it."""
    if observation.state is ObservedState.DESIRED:
        merge_commit = observation.readings[MERGE_COMMIT_KEY]
        return Verification(VerificationStatus.SATISFIED, observation.summary, merge_commit=merge_commit)
    if MERGE_FAILURE_KEY in observation.readings:
        return Verification(
            VerificationStatus.VIOLATED, f"{observation.summary} It was not merged. Review the failed checks on GitLab."
        )
    return Verification(VerificationStatus.NOT_YET, observation.summary)


def _apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Merge the merge request, or enable auto-merge if its pipeline is still running."""
    merge_request = read_prerequisite(partial(_find_merge_request, access, call))
    if merge_request is None:
        return rejected_outcome(
            f"No merge request found for {_describe_target(call)}. Nothing was changed. Open a merge request first."
        )
    number = int(dig(merge_request, "iid"))
    details = read_prerequisite(partial(merge_requests.get_merge_request, access, number))  # lists omit the pipeline
    body: dict[str, object] = {"sha": dig(details, "sha")}  # GitLab refuses the merge if the head has since moved
    project = read_prerequisite(partial(get_project, access))
    if (squash := _get_required_squash(project)) is not None:
        body["squash"] = squash  # GitLab rejects a merge that omits a required squash
    elif method := call.parameters.get("method"):
        body["squash"] = method == "squash"
    if dig(project, "merge_trains_enabled"):
        return _add_to_merge_train(access, attempt, details, body)
    return _merge_directly(access, attempt, number, details, body)


def check_method(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Warn if the project's squash option overrides the step's method. Raises ProviderError."""
    method = call.parameters.get("method")
    squash = _get_required_squash(get_project(access)) if method else None
    if squash is None or squash == (method == "squash"):
        return ResolvedParameters()
    rule = "requires" if squash else "does not allow"
    return ResolvedParameters(
        notes=(("warning", f"The project {rule} squashing, so the method “{method}” is ignored."),)
    )


def _get_required_squash(project: object) -> bool | None:
    """Return whether every merge is squashed or none is, or None if the project leaves the choice."""
    return {"always": True, "never": False}.get(str(dig(project, "squash_option")))


def _merge_directly(
    access: ConnectionConfig, attempt: AttemptContext, number: int, details: object, body: dict[str, object]
) -> Outcome:
    """Merge without a merge train, now or when the pipeline passes. `details` is GitLab's merge request object."""
    if dig(details, "head_pipeline", "status") in RUNNING_STATUSES:
        body |= {"auto_merge": True, "merge_when_pipeline_succeeds": True}  # GitLab before 17.11 needs the second

    response = send_write(access, attempt, "PUT", f"/merge_requests/{number}/merge", body)
    if not response.ok:
        return _build_merge_failure(access, response, details)
    result = response.json()
    is_merged = dig(result, "state") == "merged"
    is_accepted = is_merged or dig(result, "merge_when_pipeline_succeeds")
    if dig(result, "iid") != number or not is_accepted:
        return outcomes.build_unconfirmed(response, "a merge confirmation")
    result_text = "was merged" if is_merged else "will be merged when its pipeline passes"
    message = f"Merge request !{number} {result_text}."
    return outcomes.build_success(response, message, url=dig(details, "web_url"))


def _add_to_merge_train(
    access: ConnectionConfig, attempt: AttemptContext, merge_request: object, body: dict[str, object]
) -> Outcome:
    """Add the merge request to the merge train, immediately or when its own pipeline passes."""
    number = dig(merge_request, "iid")
    if dig(merge_request, "head_pipeline", "status") in RUNNING_STATUSES:
        body |= {"auto_merge": True, "when_pipeline_succeeds": True}  # GitLab before 17.11 needs the second
    response = send_write(access, attempt, "POST", f"/merge_trains/merge_requests/{number}", body)
    if response.status not in (201, 202):
        return _build_merge_failure(access, response, merge_request)
    message = f"Added merge request !{number} to the merge train. It will be merged when the train's checks pass."
    return outcomes.build_success(response, message, url=dig(merge_request, "web_url"))


def _build_merge_failure(access: ConnectionConfig, response: Response, merge_request: object) -> Outcome:
    """Return the outcome of a rejected merge, using `detailed_merge_status` to explain it."""
    number = dig(merge_request, "iid")
    merge_status = str(dig(merge_request, "detailed_merge_status") or "")
    error_text = extract_error_text(access, response)
    head_changed = response.status == 409 and "sha" in error_text.lower()
    is_still_checking = response.status in (405, 406, 422) and merge_status in PENDING_MERGE_STATUSES
    if head_changed or is_still_checking:
        message = f"Merge request !{number} was just modified, or GitLab is still checking it: “{error_text}”."
        return Outcome(
            OutcomeKind.RETRY_LATER,
            f"{message} It was not merged.",
            response.status,
            retry_after_seconds=3.0,
            retryable=True,
        )
    if response.status in (400, 405, 406, 409, 422):  # GitLab's ways of saying that it is not mergeable
        status_note = f" Merge status: {merge_status.replace('_', ' ')}." if merge_status else ""
        message = f"GitLab could not merge !{number}: “{error_text}”.{status_note} Nothing was changed."
        return rejected_outcome(
            f"{message} Resolve the problem on GitLab, then retry.", needs_operator=True, response=response
        )
    return outcomes.build_failure(access, response, f"merge !{number}")


def _find_merge_request(access: ConnectionConfig, call: ActionCall) -> object:
    """Return the merge request identified by `pull_request`, `branch` or `reverts`, or None."""
    params = call.parameters
    if params.get("pull_request") is not None:
        return merge_requests.get_merge_request(access, int(params["pull_request"]))
    if branch := params.get("branch"):
        merge_request = merge_requests.find_for_branch(access, branch, state="all")
    else:
        merge_request = merge_requests.find_revert(access, int(params["reverts"]), attempt=None)
    if merge_request is None:
        return None
    # Fetch it by number, because list entries omit the pipeline.
    return merge_requests.get_merge_request(access, int(dig(merge_request, "iid")))


def _describe_target(call: ActionCall) -> str:
    params = call.parameters
    return f"branch {params['branch']}" if params.get("branch") else f"the revert of !{params.get('reverts')}"


MERGE_HANDLER = ActionHandler(_observe, _apply, _verify)
