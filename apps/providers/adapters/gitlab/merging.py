"""Merge at GitLab: at once, when its pipeline has passed, or through a merge train where there is one.

Sources: GitLab's OpenAPI document (merge_requests/{iid}/merge), gitlabhq/gitlabhq ee/lib/api/merge_trains.rb.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import merge_requests, outcomes, refs
from apps.providers.adapters.gitlab.client import ask, change, said
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    Proof,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, quoted, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared

STILL_LOOKING = ("unchecked", "checking", "preparing", "approvals_syncing")  # GitLab has to find out whether it can
RUNNING = ("created", "waiting_for_resource", "preparing", "pending", "running", "scheduled")
FAILED = ("failed", "canceled", "skipped")
GIVEN_UP = "why it is not merged"


def _observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    found = _meant(access, call)
    if found is None:
        text = f"There is no merge request for {_words(call)} yet; it is looked for when this step runs."
        return Observation(Seen.UNREADABLE, text)
    number, title, state = dig(found, "iid"), quoted(dig(found, "title")), dig(found, "state")
    if state == "merged":
        return Observation(Seen.DESIRED, f"The merge request !{number} ({title}) is merged.", {"merged": "yes"})
    if state == "closed":
        text = f"The merge request !{number} ({title}) was closed without being merged."
        return Observation(Seen.OTHER, text, {"merged": "closed"})
    identity = {"merged": "no", "head": refs.text_of(found, "sha", what="a merge request")}
    if error := quoted(dig(found, "merge_error")):
        return Observation(Seen.OTHER, f"GitLab did not merge !{number}: “{error}”.", identity, {GIVEN_UP: error})
    if dig(found, "merge_when_pipeline_succeeds"):
        text = f"The merge request !{number} ({title}) is merged as soon as its checks have passed."
        return Observation(Seen.OTHER, text, identity)
    ended = dig(found, "head_pipeline", "status")
    if dig(found, "detailed_merge_status") == "ci_must_pass" and ended in FAILED:
        text = f"The merge request !{number} ({title}) is open, and its pipeline ended with: {ended}."
        return Observation(Seen.OTHER, text, identity, {GIVEN_UP: f"its pipeline ended with: {ended}"})
    return Observation(Seen.OTHER, f"The merge request !{number} ({title}) is open.", identity)


def _verify(access: Access, call: Call, sending: Sending, seen: Observation) -> Verification:
    """Say whether it is merged; what GitLab has given up on will not be merged by itself."""
    if seen.seen is Seen.DESIRED:
        return Verification(Proof.SATISFIED, seen.summary)
    if GIVEN_UP in seen.readings:
        return Verification(Proof.VIOLATED, f"{seen.summary} It is not merged. Look at the checks it failed.")
    return Verification(Proof.NOT_YET, seen.summary)


def _apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Merge exactly the commit that was looked at; where its pipeline still runs, let GitLab merge afterwards."""
    found = prepared(partial(_meant, access, call))
    if found is None:
        return refused(f"There is no merge request for {_words(call)}. Nothing was changed. Open it first.")
    number = int(dig(found, "iid"))
    whole = prepared(partial(merge_requests.request, access, number))  # a list leaves out the pipeline
    body: dict[str, Any] = {"sha": dig(whole, "sha")}
    if method := call.parameters.get("method"):
        body["squash"] = method == "squash"
    if dig(prepared(partial(ask, access, "", what="The project")), "merge_trains_enabled"):
        return _by_train(access, sending, whole, body)
    if dig(whole, "head_pipeline", "status") in RUNNING:
        body["merge_when_pipeline_succeeds"] = True  # every version knows this name of `auto_merge`
    answer = change(access, sending, "PUT", f"/merge_requests/{number}/merge", body)
    if not answer.ok:
        return _not_merged(access, answer, whole)
    merged, waits = dig(answer.json(), "state") == "merged", dig(answer.json(), "merge_when_pipeline_succeeds")
    if dig(answer.json(), "iid") != number or not (merged or waits):
        return outcomes.unconfirmed(answer, "the merge")
    done = "merged it" if merged else "merges it when its pipeline has passed"
    text = f"GitLab took the merge request !{number} and {done}."
    return outcomes.confirmed(answer, text, page=dig(whole, "web_url"))


def _by_train(access: Access, sending: Sending, found: Any, body: dict[str, Any]) -> Outcome:
    """Put it on the merge train, at once or as soon as its own checks have passed."""
    number = dig(found, "iid")
    body["auto_merge"] = dig(found, "head_pipeline", "status") in RUNNING
    answer = change(access, sending, "POST", f"/merge_trains/merge_requests/{number}", body)
    if answer.status not in (201, 202):
        return _not_merged(access, answer, found)
    text = (
        f"GitLab put the merge request !{number} on the merge train, and merges it when the train's checks have passed."
    )
    return outcomes.confirmed(answer, text, page=dig(found, "web_url"))


def _not_merged(access: Access, answer: Answer, found: Any) -> Outcome:
    """Return why it was not merged: GitLab tells that better in its reading than in its refusal."""
    number, status = dig(found, "iid"), str(dig(found, "detailed_merge_status") or "")
    words = said(access, answer)
    moved = answer.status == 409 and "sha" in words.lower()
    if moved or (answer.status in (405, 406, 422) and status in STILL_LOOKING):
        text = f"The merge request !{number} was changed just now, or GitLab still looks at it: “{words}”."
        return Outcome(OutcomeKind.RETRY_LATER, f"{text} It was not merged.", answer.status, 3.0, retryable=True)
    if answer.status in (400, 405, 406, 409, 422):
        why = f" Its state there is: {status.replace('_', ' ')}." if status else ""
        text = f"GitLab does not merge the merge request !{number}: “{words}”.{why} Nothing was changed."
        return refused(f"{text} Settle that on its page, then try again.", needs_operator=True, answer=answer)
    return outcomes.failed(access, answer, f"merge the merge request !{number}")


def _meant(access: Access, call: Call) -> Any:
    """Return the merge request that a call names in one of three ways, or None."""
    given = call.parameters
    if given.get("pull_request") is not None:
        return merge_requests.request(access, int(given["pull_request"]))
    if branch := given.get("branch"):
        found = merge_requests.of_branch(access, branch, state="all")
    else:
        found = merge_requests.revert_of(access, int(given["reverts"]), None)
    return found and merge_requests.request(access, int(dig(found, "iid")))


def _words(call: Call) -> str:
    given = call.parameters
    return f"the branch {given['branch']}" if given.get("branch") else f"the revert of !{given.get('reverts')}"


MERGED = Deed(_observe, _apply, _verify)
