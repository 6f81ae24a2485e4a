"""Roll production back, or put a deployment into production: one job at Vercel moves all production addresses."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel import client, outcomes, production_state, rolling_release
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.actions import CUT_OFF_PAGES, HOLD_RELEASES, PROMOTE, PROMOTE_BUILD, ROLLBACK
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, ProviderError, Seen, Sending, Settled
from rollback_portal.sdk.outcomes import later

STAGE_BEGINS_SECONDS = 2.0
LONGEST_REASON = 250  # what Vercel keeps as the project's rollback description
INVERSE = {action.name: action.inverse for action in (ROLLBACK, PROMOTE, PROMOTE_BUILD)}


def settle(access: Access, call: Call) -> Settled:
    """Warn of what the project's settings make of the move. Raises ProviderError."""
    now = production_state.production(access)
    if call.action == ROLLBACK.name:
        if not now.protected_hours:
            return Settled()
        text = (
            f"Pages that are open now go on using {now.live.reference or 'the old server'} for up to "
            f"{now.protected_hours:g} hours (skew protection), until a step with “{CUT_OFF_PAGES.name}” ends that."
        )
        return Settled(told=(("warning", text),))
    told = []
    if now.stages:
        shares = ", ".join(f"{share:g} %" for share in now.stages)
        text = (
            f"Releases of this project go through stages ({shares}). This step skips them: everybody gets it at once."
        )
        told.append(("warning", text))
    if call.action == PROMOTE_BUILD.name and now.pinned:
        text = f"Production was rolled back to {now.pinned.reference} and holds new releases back. This step ends that."
        return Settled(told=(*told, ("warning", text)))
    if now.assigns is not False:
        return Settled(told=tuple(told))
    text = (
        "New releases do not go live automatically now; after this step they do. If your team promotes each release by "
        f"hand, let a step with “{HOLD_RELEASES.name}” follow."
    )
    return Settled(told=(*told, ("warning", text)))


def observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say which deployment production serves, and whether Vercel is moving it just now.

    During a rolling release the addresses stay on the old deployment while visitors get the new one, so a rollback to
    the old one is done only when no release is under way any more.
    """
    now, wanted = production_state.production(access), call.parameters["deployment"]
    readings = dict(now.live.addresses) or {"production": now.live.reference}
    if not now.live.reference and not now.live.addresses:
        return Observation(Seen.UNREADABLE, "Vercel does not say which deployment is live.")
    if target := now.live.moving_to:
        readings["moving to"] = target
        return Observation(
            Seen.OTHER,
            f"Vercel is moving production to {target} just now.",
            {"live": f"moving to {target}"},
            readings,
            datetime.now(UTC),
            under_way=target == wanted,
        )
    served = now.live.reference or f"mixed: {', '.join(sorted(set(now.live.addresses.values())))}"
    seen = Seen.DESIRED if served == wanted else Seen.OTHER
    summary = f"Production serves {served} (according to {now.live.source})."
    if call.action == PROMOTE.name and served == wanted and now.pinned:
        text = f"Production serves {served}, but new releases are blocked: they do not go live automatically."
        return Observation(
            Seen.OTHER, text, {"live": served, "pinned": now.pinned.reference}, readings, datetime.now(UTC)
        )
    if call.action == ROLLBACK.name and served == wanted and (release := rolling_release.active(access)):
        return _being_replaced(served, release, readings)
    moving = not now.live.reference and now.brings(wanted)
    return Observation(seen, summary, {"live": served}, readings, datetime.now(UTC), under_way=moving)


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Ask Vercel to move production; its yes means accepted, not yet moved."""
    project, target = client.project_path(access), segment(call.parameters["deployment"], "a deployment id")
    if call.action == ROLLBACK.name:
        query = {"description": sending.reason[:LONGEST_REASON], **client.scope(access)}
        answer = API.change(access, sending, "POST", f"/v1/projects/{project}/rollback/{target}", query)
        return outcomes.outcome(answer, API.said(access, answer), call)
    staged, begun = _rolling(access)
    if begun == target:
        return rolling_release.finish(access, sending, target)
    path = f"/v10/projects/{project}/promote/{target}"
    answer = API.change(access, sending, "POST", path, client.scope(access), body={})
    ended = outcomes.outcome(answer, API.said(access, answer), call)
    if not staged or answer.status != 201:
        return ended
    text = f"{ended.message} It begins with the first stage of a rolling release, which the next request skips."
    return later(text, answer, STAGE_BEGINS_SECONDS)


def inverse(call: Call, baseline: Observation) -> Call | None:
    """Return the call that makes the deployment of the baseline live again."""
    before = str(baseline.identity.get("live", ""))
    if not before or " " in before or before == call.parameters.get("deployment"):
        return None
    return Call(INVERSE[call.action], {"deployment": before})


def stays(call: Call) -> Sequence[str]:
    """Say what moving production does not bring back."""
    found = [
        "Environment variables: the deployment keeps those it was built with.",
        "Databases, queues and files: Vercel moves only addresses.",
    ]
    if call.action == ROLLBACK.name:
        found.append("New releases: Vercel does not make them live until somebody promotes one.")
        found.append("Cron jobs: they are those of the deployment that goes live.")
    else:
        found.append("New releases: they go live automatically afterwards, also where that was switched off before.")
    return tuple(found)


def _rolling(access: Access) -> tuple[bool, str]:
    """Return whether releases go through stages, and the deployment that one brings just now."""
    try:
        if not production_state.production(access).stages:
            return False, ""
        return True, rolling_release.brought(rolling_release.active(access))
    except ProviderError:
        return False, ""  # what a promotion then begins is seen to be under way


def _being_replaced(served: str, release: Any, readings: dict[str, str]) -> Observation:
    """Return what is seen while a rolling release takes production away from the wanted deployment.

    What it brings counts as live: that is what the rollback takes back, however far the release has come by then.
    """
    new = rolling_release.brought(release)
    readings["rolling release"] = new or "under way"
    text = f"Production serves {served}, but a rolling release to {new or 'another deployment'} is under way."
    return Observation(Seen.OTHER, text, {"live": new or f"more than {served}"}, readings, datetime.now(UTC))


WAY = Way(observe, apply, stays, outcomes.verification, inverse, settle)
