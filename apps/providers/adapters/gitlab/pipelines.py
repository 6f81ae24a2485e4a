"""Start a pipeline at GitLab and follow it, found again by a variable that has our marker.

GitLab has one pipeline for all: which workflow is meant stands in the variable WORKFLOW, by which the rules of
.gitlab-ci.yml choose their jobs. Source: GitLab's OpenAPI document (pipeline, pipelines/{id}/variables).
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import outcomes, refs
from apps.providers.adapters.gitlab.client import ask, change, listed, said, text_of
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, Proof, Seen, Sending, Verification
from rollback_portal.sdk.outcomes import dig, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared

MARKER, WORKFLOW = "rollback_portal", "WORKFLOW"
ENDED = ("success", "failed", "canceled", "skipped")
LOOKED_THROUGH = 20  # of the newest pipelines that somebody started over the API


def _observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say how the pipeline with our marker stands; the end that is wanted is success."""
    ref = _ref(access, call)
    if sending is None:
        refs.commit(access, ref)
    pipeline = _with_marker(access, call, ref, sending.marker) if sending else None
    if pipeline is None:
        return Observation(Seen.OTHER, f"{_name(call)} has not been started by this step.", {"run": "absent"})
    status, page = text_of(pipeline, "status", what="a pipeline"), str(dig(pipeline, "web_url") or "")
    readings = {"page": page, "run": dig(pipeline, "id")}
    if status not in ENDED:
        waits = " It waits until somebody starts a job in GitLab." if status == "manual" else ""
        text = f"{_name(call)} is under way ({status.replace('_', ' ')}).{waits}"
        return Observation(Seen.OTHER, text, {"run": "started"}, readings, under_way=True)
    seen = Seen.DESIRED if status == "success" else Seen.OTHER
    return Observation(
        seen, f"{_name(call)} ended with: {status}.", {"run": status}, {**readings, "conclusion": status}
    )


def _verify(access: Access, call: Call, sending: Sending, seen: Observation) -> Verification:
    """Say how it stands; a pipeline that failed has failed for good."""
    if seen.seen is Seen.DESIRED:
        return Verification(Proof.SATISFIED, seen.summary, (("done", seen.summary),))
    if seen.seen is Seen.OTHER and (ended := seen.readings.get("conclusion")):
        text = f"{seen.summary} Its log says why: {seen.readings.get('page')}"
        return Verification(Proof.VIOLATED, text, (("failed", f"conclusion: {ended}"),))
    return Verification(Proof.NOT_YET, seen.summary, (("running", seen.summary),))


def _apply(access: Access, call: Call, sending: Sending) -> Outcome:
    ref = prepared(partial(_ref, access, call))
    given = {WORKFLOW: call.parameters["workflow"], **(call.parameters.get("inputs") or {})}
    variables = [{"key": str(name), "value": _text(value)} for name, value in given.items()]
    variables.append({"key": _marker(call), "value": sending.marker})
    answer = change(access, sending, "POST", "/pipeline", {"ref": ref, "variables": variables})
    if answer.status in (400, 403) and "variables" in (words := said(access, answer)).lower():
        text = f"GitLab does not let the token's user set variables: “{words}”. Nothing was changed. Lower the minimum"
        return refused(f"{text} role to use pipeline variables: Settings → CI/CD → Variables.", answer=answer)
    if not answer.ok:
        return outcomes.failed(access, answer, f"start {_name(call)} on {ref}")
    if not isinstance(number := dig(answer.json(), "id"), int):
        return outcomes.unconfirmed(answer, "a pipeline")
    text = f"GitLab started {_name(call)} on {ref}."
    return outcomes.confirmed(answer, text, evidence={"run": number}, page=dig(answer.json(), "web_url"))


def _with_marker(access: Access, call: Call, ref: str, marker: str) -> Any:
    """Return the pipeline that has our marker in its variable, or None."""
    query = {"source": "api", "ref": ref, "order_by": "id", "sort": "desc"}
    found = listed(access, "/pipelines", query, "The list of pipelines")
    for _, one in zip(range(LOOKED_THROUGH), found, strict=False):
        path = f"/pipelines/{int(dig(one, 'id'))}"
        variables = ask(access, f"{path}/variables", what="The variables of a pipeline")
        if any((dig(each, "key"), dig(each, "value")) == (_marker(call), marker) for each in variables):
            return ask(access, path, what="The pipeline")
    return None


def _ref(access: Access, call: Call) -> str:
    return str(call.parameters.get("ref") or refs.production_branch(access))


def _marker(call: Call) -> str:
    return str(call.parameters.get("marker_input") or MARKER)


def _name(call: Call) -> str:
    return f"the pipeline for {call.parameters['workflow']}"


def _text(value: Any) -> str:
    return {True: "true", False: "false"}[value] if isinstance(value, bool) else str(value)


DISPATCHED = Deed(_observe, _apply, _verify)
