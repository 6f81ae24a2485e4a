"""Build a deployment again with the environment variables of now, or the top of a branch, and see it go live.

The new deployment carries the step's marker in its meta data, by which it is found again. Whether a build that is asked
for over the API takes the variables of now or those of the original is not documented; `variables` tells afterwards.

Production that was rolled back takes no new build automatically, so `promote_build` puts the one of this run there.
What people have agreed to meanwhile is that very build: nobody can change it, and it is found by the run's name.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel import client, deployments, outcomes, production_state, production_switch
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.actions import BUILD, PROMOTE, PROMOTE_BUILD, REDEPLOY
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    Proof,
    ProviderError,
    Seen,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import LOOK, dig, quoted, refused, unknown

MARK = "rollbackPortalStep"  # the keys of the meta data under which the step's marker and the run's name are kept
RUN = "rollbackPortalRun"
ENDED_BADLY = ("ERROR", "CANCELED", "DELETED", "BLOCKED")


@dataclass(frozen=True)
class Source:
    """What is built: its name for people, the project's name, and how Vercel is told of it.

    What is `prebuilt` was built elsewhere and only handed over: Vercel takes that output again and builds nothing.
    """

    name: str
    project: str
    told: Mapping[str, Any]
    prebuilt: bool = False


def settle(access: Access, call: Call) -> Settled:
    """Warn where nothing is built, or the new build could not go live by itself. Raises ProviderError."""
    told = []
    if call.action != BUILD.name and (source := _source(access, call)).prebuilt:
        text = (
            f"{source.name} was built elsewhere (vercel deploy --prebuilt), so Vercel takes the same output again: "
            "changed variables that are built in stay as they were. Run your own pipeline to build anew."
        )
        told.append(("warning", text))
    pinned = None if _keeps_back(call) else production_state.production(access).pinned
    if not pinned:
        return Settled(told=tuple(told))
    text = (
        f"Production was rolled back to {pinned.reference} and takes no new build automatically, so this step will "
        "fail. "
        f"In the playbook, set “until: built” here and add a step with “{PROMOTE_BUILD.name}”."
    )
    return Settled(told=(*told, ("warning", text)))


def observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether this step's build is there, and how far it is."""
    source = _source(access, call)
    identity = {"source": source.name, "build": "absent"}
    found = _marked(access, MARK, sending.marker) if sending else None
    if not found:
        text = f"{source.name} has not been built by this step."
        return Observation(Seen.OTHER, text, identity, as_of=datetime.now(UTC))
    state = str(dig(found, "readyState") or dig(found, "state") or "unknown")
    readings = {"deployment": client.id_of(found), "state": state, "error": _problem(found)}
    commit = dig(found, "meta", "githubCommitSha")
    if isinstance(commit, str) and commit:
        readings["commit"] = f"{commit[:7]}: {quoted(dig(found, 'meta', 'githubCommitMessage'))}"
    text = f"The new build {readings['deployment']} is {state}."
    return Observation(Seen.DESIRED, text, {**identity, "build": "there"}, readings, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Ask for the build; its yes means queued."""
    source = _source(access, call)
    body = {
        **source.told,
        "name": source.project,
        "target": "production",
        "meta": {"action": "redeploy", MARK: sending.marker, RUN: sending.run},
        **({"autoAssignCustomDomains": False} if _keeps_back(call) else {}),
    }
    query = {"forceNew": "1", **client.scope(access)}
    answer = API.change(access, sending, "POST", "/v13/deployments", query, body=body)
    if not answer.ok:
        return outcomes.refusal(access, answer, f"build {source.name}")
    made = answer.json()
    reference = client.id_of(made)
    if not reference or dig(made, "error"):
        return unknown(f"Vercel answered {answer.status}, but did not name the new deployment. {LOOK}", answer)
    text = f"Vercel queued a new build of {source.name}: {reference}."
    page = str(dig(made, "inspectorUrl") or "")
    evidence = {"deployment": reference}
    return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status, evidence=evidence, external_url=page)


def verify(access: Access, call: Call, seen: Observation) -> Verification:
    """Say whether the new build is ready and every production address serves it."""
    reference, state = str(seen.readings.get("deployment", "")), str(seen.readings.get("state", ""))
    if seen.seen is not Seen.DESIRED:
        return Verification(Proof.NOT_YET, seen.summary, (("running", seen.summary),))
    if state in ENDED_BADLY:
        text = f"The new build {reference} ended as {state}; production was not changed. Read its log at Vercel."
        return Verification(Proof.VIOLATED, text, (("failed", text),))
    if state != "READY":
        return Verification(Proof.NOT_YET, seen.summary, (("running", seen.summary),))
    if _keeps_back(call):
        of = f" of commit {seen.readings['commit']}" if "commit" in seen.readings else ""
        text = f"The new build {reference}{of} is ready. Nobody gets it before it is promoted."
        return Verification(Proof.SATISFIED, text, (("done", text),))
    try:
        now = production_state.production(access)
    except ProviderError as error:
        return Verification(Proof.NOT_YET, str(error), (("running", str(error)),))
    return _live(now, reference, str(seen.readings.get("error", "")))


def stays(call: Call) -> Sequence[str]:
    """Say what a new build does not change."""
    if call.action == BUILD.name:
        return ()
    return (
        "The source: the same commit is built again. Output that was built elsewhere is taken again as it is.",
        "Sensitive and shared variables that were changed outside the portal: they are as they are now.",
    )


def _live(now: production_state.Production, reference: str, problem: str) -> Verification:
    lines = tuple(
        ("done" if at == reference else "running", f"{name} → {at}") for name, at in now.live.addresses.items()
    )
    if now.live.reference == reference:
        return Verification(Proof.SATISFIED, f"The new build {reference} is live.", lines)
    if now.pinned:
        text = (
            f"The new build {reference} is ready but staged, because production is pinned to {now.pinned.reference}. "
            "Promote it to make it live; that also ends the pin."
        )
        return Verification(Proof.VIOLATED, text, (("failed", text),))
    if problem:
        text = f"The new build {reference} is ready, but its addresses were not assigned: {problem}."
        return Verification(Proof.VIOLATED, text, (("failed", text),))
    return Verification(Proof.NOT_YET, f"The new build {reference} is ready and not yet live.", lines)


def _keeps_back(call: Call) -> bool:
    return call.action == BUILD.name or call.parameters.get("until") == "built"


def _source(access: Access, call: Call) -> Source:
    """Return what is to be built. Raises ProviderError for a deployment of another project."""
    if call.action == BUILD.name:
        return _branch(access, call.parameters["branch"])
    reference = segment(call.parameters["deployment"], "a deployment id")
    answer = API.read(access, f"/v13/deployments/{reference}", client.scope(access))
    body: Any = answer.json() if answer.ok else None
    if not answer.ok or not isinstance(dig(body, "name"), str):
        raise API.unreadable(access, answer, f"The deployment {reference}")
    project = str(dig(body, "project", "id") or dig(body, "projectId") or "")
    known = (project, str(dig(body, "project", "name") or ""), "")
    if project and access.settings.get("project_id") not in known:
        raise ProviderError(f"The deployment {reference} belongs to another project ({project}).")
    known_as = client.id_of(body) or reference
    return Source(known_as, str(body["name"]), {"deploymentId": known_as}, dig(body, "prebuilt") is True)


def _branch(access: Access, branch: str) -> Source:
    """Return the top of a branch of the repository that the project is connected to. Raises ProviderError."""
    project = production_state.project(access)
    kind, repository = dig(project, "link", "type"), dig(project, "link", "repoId")
    if kind != "github" or not repository:
        raise ProviderError("The project is not connected to a repository at GitHub, so the portal cannot build it.")
    told = {"project": dig(project, "id"), "gitSource": {"type": kind, "repoId": repository, "ref": branch}}
    return Source(branch, str(dig(project, "name")), told)


def _problem(deployment: Any) -> str:
    """Return why Vercel did not assign the addresses of a deployment, or an empty text."""
    problem = dig(deployment, "aliasError")
    if not problem and dig(deployment, "checks", "deploymentAlias", "state") == "failed":
        problem = "a check of the deployment failed"
    return quoted(dig(problem, "message") or dig(problem, "code") or problem or "")


def _marked(access: Access, key: str, mark: str) -> Any:
    """Return the newest deployment with this mark in its meta data, or None. Raises ProviderError."""
    query = {"projectId": access.settings.get("project_id"), f"meta-{key}": mark, "limit": 20}
    listed, _ = deployments.listed(access, query)
    ours = [one for one in listed if dig(one, "meta", key) == mark]
    return ours[0] if ours else None


def observe_promotion(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether production serves the build of this run. Without one yet, say what it serves."""
    build = _marked(access, RUN, sending.run) if sending and sending.run else None
    reference = client.id_of(build) if build else "the build of this run"
    return production_switch.observe(access, Call(PROMOTE.name, {"deployment": reference}), sending)


def promote(access: Access, call: Call, sending: Sending) -> Outcome:
    """Ask Vercel to put the build of this run into production."""
    build = _marked(access, RUN, sending.run) if sending.run else None
    if not build:
        return refused(
            f"Vercel lists no build that this run has made: a step with {REDEPLOY.name} or {BUILD.name} comes first. "
            "Nothing was sent."
        )
    return production_switch.apply(access, Call(PROMOTE.name, {"deployment": client.id_of(build)}), sending)


WAY = Way(observe, apply, stays, verify, settle=settle)
PROMOTION = Way(
    observe_promotion, promote, production_switch.stays,
    inverse=production_switch.inverse, settle=production_switch.settle,
)  # fmt: skip
