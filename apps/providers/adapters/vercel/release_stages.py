"""Steer a rolling release: stop it, give its deployment the next share of the traffic, or give it all of it.

A release goes through stages, such as 10 %, 50 % and everybody. Vercel's own command line stops one by a rollback to
the deployment from before, which also blocks new releases until somebody promotes one.
Source: Vercel's REST reference, rolling releases, and the page about them.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from apps.providers.adapters.vercel import client, outcomes, production_state, production_switch, rolling_release
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.actions import (
    CONTINUE_ROLLING_RELEASE,
    FINISH_ROLLING_RELEASE,
    ROLLBACK,
    STOP_ROLLING_RELEASE,
)
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    ProviderError,
    Seen,
    Sending,
    Settled,
)
from rollback_portal.sdk.outcomes import dig, refused


def settle(access: Access, call: Call) -> Settled:
    """Name the deployment that the release brings, so that people decide about this one. Raises ProviderError."""
    release = rolling_release.active(access)
    new, share = rolling_release.brought(release), rolling_release.percent(release)
    if not new:
        if call.action == STOP_ROLLING_RELEASE.name:
            return Settled(told=(("ok", "No rolling release is under way now, so there is nothing to stop."),))
        raise ProviderError("No rolling release is under way, so there is nothing to go on with.")
    if call.parameters.get("deployment") not in (None, "", new):
        raise ProviderError(f"The rolling release that is under way brings {new}, not {call.parameters['deployment']}.")
    if call.action != CONTINUE_ROLLING_RELEASE.name:
        return Settled({"deployment": new}, (("ok", f"{new} gets {share:g} % of the traffic now."),))
    following = dig(release, "nextStage", "targetPercentage")
    if not isinstance(following, int | float):
        raise ProviderError(f"{new} is in its last stage. Use “{FINISH_ROLLING_RELEASE.name}”.")
    told = (("ok", f"{new} gets {share:g} % of the traffic now, and {following:g} % after this step."),)
    return Settled({"deployment": new, "percent": following}, told)


def observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say how far the release is. Raises ProviderError."""
    wanted, release = call.parameters.get("deployment") or "", rolling_release.active(access)
    new, share = rolling_release.brought(release), rolling_release.percent(release)
    if release and (not wanted or wanted == new):
        text = f"A rolling release gives {new or 'the new deployment'} {share:g} % of the traffic."
        reached = call.action == CONTINUE_ROLLING_RELEASE.name and share >= float(call.parameters.get("percent") or 101)
        seen = Seen.DESIRED if reached else Seen.OTHER
        return Observation(seen, text, {"brings": new}, {"percent": share}, datetime.now(UTC))
    live = production_state.production(access).live.reference
    text = f"No rolling release to {wanted or 'another deployment'} is under way. Production serves {live}."
    stopped = call.action == STOP_ROLLING_RELEASE.name and (not wanted or live != wanted)
    done = stopped or (call.action != STOP_ROLLING_RELEASE.name and live == wanted)
    return Observation(Seen.DESIRED if done else Seen.OTHER, text, {"brings": wanted}, as_of=datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Send the one request, for exactly the deployment that was approved."""
    release = rolling_release.active(access)
    new, old = rolling_release.brought(release), client.id_of(dig(release, "currentDeployment"))
    if not new or call.parameters.get("deployment") not in (None, "", new):
        return refused("The rolling release that was approved is not under way any more. Nothing was sent.")
    if call.action == STOP_ROLLING_RELEASE.name:
        if not old:
            return refused("Vercel does not say which deployment was there before the release. Nothing was sent.")
        return production_switch.apply(access, Call(ROLLBACK.name, {"deployment": old}), sending)
    if call.action == FINISH_ROLLING_RELEASE.name:
        return rolling_release.finish(access, sending, new)
    following = dig(release, "nextStage", "index")
    if not isinstance(following, int):
        return refused(f"{new} is in its last stage. Nothing was sent. Use “{FINISH_ROLLING_RELEASE.name}”.")
    path = f"/v1/projects/{client.project_path(access)}/rolling-release/approve-stage"
    body = {"nextStageIndex": following, "canaryDeploymentId": new}
    answer = API.change(access, sending, "POST", path, client.scope(access), body=body)
    if not answer.ok:
        return outcomes.refusal(access, answer, f"give {new} its next share of the traffic")
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel gives {new} its next share of the traffic.", status=answer.status)


def stays(call: Call) -> Sequence[str]:
    """Say what the step does not change."""
    if call.action != STOP_ROLLING_RELEASE.name:
        return ("Databases, queues and files: Vercel moves only traffic.",)
    return (
        "New releases: Vercel does not make them live until somebody promotes one.",
        "What visitors of the new deployment have written meanwhile.",
    )


WAY = Way(observe, apply, stays, settle=settle)
