"""Deployments at GitLab: say how one fares, and deploy what an environment had before.

GitLab's own rollback of an environment runs the job of an earlier deployment again. Source: GitLab's OpenAPI document
(deployments, jobs/{job_id}/retry), docs.gitlab.com “Environments: roll back a deployment”.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import outcomes, refs
from apps.providers.adapters.gitlab.client import change, listed, text_of
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    Proof,
    ProviderError,
    Seen,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import dig, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared

# What GitLab calls the states that playbooks name. It has no word for a deployment that was replaced.
CALLED = {
    "error": "failed", "failure": "failed", "inactive": "canceled", "in_progress": "running", "queued": "running",
    "pending": "running", "success": "success",
}  # fmt: skip
GOING_ON = ("created", "running", "blocked")


def of(access: Access, environment: str) -> list[Any]:
    """Return the newest deployments to an environment, the newest first. Raises Denied where there is none."""
    query = {"environment": environment, "order_by": "id", "sort": "desc"}
    found = list(listed(access, "/deployments", query, "The list of deployments"))
    if any(not isinstance(dig(one, "id"), int) or not isinstance(dig(one, "sha"), str) for one in found):
        raise ProviderError("GitLab answered with something that is not a list of deployments.")
    if not found:
        raise Denied(f"GitLab knows no deployment to {environment}.")
    return found


def newest(access: Access, environment: str, commit: str = "") -> Any:
    """Return the newest deployment to an environment, of a commit where one is named. Raises ProviderError."""
    fitting = [one for one in of(access, environment) if not commit or dig(one, "sha").startswith(commit)]
    if not fitting:
        raise Denied(f"GitLab knows no deployment of {commit[:7]} to {environment}.")
    return fitting[0]


def _observe_status(access: Access, call: Call, sending: Sending | None) -> Observation:
    given = call.parameters
    found = newest(access, given["environment"], given.get("commit") or "")
    status = text_of(found, "status", what="a deployment")
    seen = Seen.DESIRED if status == CALLED[given["state"]] else Seen.OTHER
    text = f"The deployment of {dig(found, 'sha')[:7]} to {given['environment']} is: {status}."
    return Observation(seen, text, {"deployment": dig(found, "id"), "state": status})


def _apply_status(access: Access, call: Call, sending: Sending) -> Outcome:
    given = call.parameters
    found = prepared(partial(newest, access, given["environment"], given.get("commit") or ""))
    if dig(found, "deployable"):
        text = f"The newest deployment to {given['environment']} belongs to a job, whose end alone says how it fares."
        return refused(f"{text} Nothing was changed. Leave this step out with GitLab.")
    wanted = CALLED[given["state"]]
    answer = change(access, sending, "PUT", f"/deployments/{dig(found, 'id')}", {"status": wanted})
    if not answer.ok:
        return outcomes.failed(access, answer, f"set the deployment to {given['environment']} to “{wanted}”")
    if dig(answer.json(), "status") != wanted:
        return outcomes.unconfirmed(answer, f"the status “{wanted}”")
    text = f"GitLab shows the deployment of {dig(found, 'sha')[:7]} to {given['environment']} as “{wanted}”."
    return outcomes.confirmed(answer, text, evidence={"deployment": dig(found, "id")})


def settle(access: Access, call: Call) -> Settled:
    """Say which release comes back where none is named: the one that was deployed before the newest."""
    if call.parameters.get("commit"):
        return Settled()
    environment = call.parameters["environment"]
    good = [one for one in of(access, environment) if dig(one, "status") == "success"]
    before = next((one for one in good if dig(one, "sha") != dig(good, 0, "sha")), None)
    if before is None:
        raise Denied(f"GitLab knows no earlier release of {environment} that was deployed. Name a commit.")
    text = f"{environment} goes back from {dig(good, 0, 'sha')[:7]} to {dig(before, 'sha')[:7]} ({dig(before, 'ref')})."
    return Settled({"commit": dig(before, "sha")}, (("ok", text),))


def _observe_back(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether the environment has the wanted commit: by its newest deployment that succeeded or still runs."""
    environment = call.parameters["environment"]
    wanted = _wanted(access, call)
    found = of(access, environment)
    now = next((one for one in found if dig(one, "status") in ("success", *GOING_ON)), None)
    if now is None:
        raise Denied(f"No deployment to {environment} has succeeded yet.")
    status, sha = dig(now, "status"), dig(now, "sha")
    if sha == wanted and status in GOING_ON:
        waits = " It waits for an approval in GitLab." if status == "blocked" else ""
        text = f"{sha[:7]} is being deployed to {environment}.{waits}"
        return Observation(Seen.OTHER, text, {"deployed": "under way"}, under_way=True)
    failed = dig(found, 0, "sha") == wanted and dig(found, 0, "status") in ("failed", "canceled", "skipped")
    readings = {"failed": f"{dig(found, 0, 'id')}"} if failed else {}
    seen = Seen.DESIRED if sha == wanted else Seen.OTHER
    text = f"{environment} has {sha[:7]}" + (f"; deploying {wanted[:7]} has failed." if failed else ".")
    return Observation(seen, text, {"deployed": sha}, readings)


def _verify_back(access: Access, call: Call, sending: Sending, seen: Observation) -> Verification:
    """Say whether the earlier release is deployed; a deployment that failed since has failed for good."""
    before = (sending.before or {}).get("failed")
    if seen.seen is Seen.DESIRED:
        return Verification(Proof.SATISFIED, seen.summary)
    if seen.readings.get("failed") not in (None, before):
        return Verification(Proof.VIOLATED, f"{seen.summary} The log of its job says why.")
    return Verification(Proof.NOT_YET, seen.summary)


def _apply_back(access: Access, call: Call, sending: Sending) -> Outcome:
    """Run the job again that deployed the wanted commit."""
    environment, wanted = call.parameters["environment"], prepared(partial(_wanted, access, call))
    found = prepared(partial(of, access, environment))
    good = next((one for one in found if (dig(one, "sha"), dig(one, "status")) == (wanted, "success")), None)
    job = dig(good, "deployable", "id")
    if not isinstance(job, int):
        text = f"GitLab has no job that has deployed {wanted[:7]} to {environment}. Nothing was changed."
        return refused(f"{text} Choose a commit that was deployed there, or start a pipeline.", needs_operator=True)
    answer = change(access, sending, "POST", f"/jobs/{job}/retry")
    doing = f"deploy {wanted[:7]} to {environment} again"
    if not answer.ok:
        return outcomes.failed(access, answer, doing)
    if not isinstance(dig(answer.json(), "id"), int):
        return outcomes.unconfirmed(answer, "a job")
    text = f"GitLab runs the job again that deployed {wanted[:7]} to {environment}."
    return outcomes.confirmed(
        answer, text, evidence={"job": dig(answer.json(), "id")}, page=dig(answer.json(), "web_url")
    )


def _wanted(access: Access, call: Call) -> str:
    given = str(call.parameters.get("commit") or settle(access, call).parameters["commit"])
    return refs.commit_of(access, given)


STATUS = Deed(_observe_status, _apply_status)
BACK = Deed(_observe_back, _apply_back, _verify_back)
