"""Settings of a Vercel project that decide which release people get: what goes live by itself, and what old pages use.

- Promoting a deployment also makes later releases go live automatically, even where the team had switched that off.
- With skew protection a page that is open goes on using the server of the release it came from. A boundary ends that
  for every deployment that was made before it.

Source: the project's fields in Vercel's REST reference (`PATCH /v9/projects/{id}`), and its page on skew protection.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel import client, outcomes, production_state
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, OutcomeKind, Seen, Sending
from rollback_portal.sdk.outcomes import LOOK, dig, unknown

ASSIGNS, BOUNDARY = "autoAssignCustomDomains", "skewProtectionBoundaryAt"


def observe_releases(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether new releases wait until somebody promotes them."""
    project = production_state.project(access)
    assigns = dig(project, ASSIGNS)
    if not isinstance(assigns, bool):
        return Observation(Seen.UNREADABLE, "Vercel does not say whether new releases go live automatically.")
    text = "New releases go live automatically." if assigns else "New releases wait until somebody promotes them."
    seen = Seen.OTHER if assigns else Seen.DESIRED
    return Observation(seen, text, _same(project), {"goes live": assigns}, datetime.now(UTC))


def hold_releases(access: Access, call: Call, sending: Sending) -> Outcome:
    """Switch the automatic assignment of production addresses off."""
    return _set(access, sending, ASSIGNS, False, "hold new releases back")


def observe_pages(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether open pages of the deployment still use its server. Raises ProviderError."""
    project, old = production_state.project(access), call.parameters["deployment"]
    hours = production_state.protected_hours(project)
    if not hours:
        text = "The project has no skew protection: open pages use the live deployment."
        return Observation(Seen.DESIRED, text, _same(project), as_of=datetime.now(UTC))
    until, made = dig(project, BOUNDARY), _made_at(access, old)
    if isinstance(until, int | float) and until > made:
        text = f"Pages that came from {old} or an older deployment use the live deployment."
        return Observation(Seen.DESIRED, text, _same(project), as_of=datetime.now(UTC))
    text = f"Pages that came from {old} and are still open go on using its server for up to {hours:g} hours."
    return Observation(Seen.OTHER, text, _same(project), as_of=datetime.now(UTC))


def cut_off_pages(access: Access, call: Call, sending: Sending) -> Outcome:
    """End skew protection for the deployment and all older ones."""
    old = call.parameters["deployment"]
    return _set(access, sending, BOUNDARY, _made_at(access, old) + 1, f"cut off the open pages of {old}")


def _same(project: Any) -> dict[str, Any]:
    """Return what must not have changed since the plan: only the project, for the steps before change its settings."""
    return {"project": dig(project, "id")}


def _set(access: Access, sending: Sending, name: str, value: Any, doing: str) -> Outcome:
    path = f"/v9/projects/{client.project_path(access)}"
    answer = API.change(access, sending, "PATCH", path, client.scope(access), body={name: value})
    if not answer.ok:
        return outcomes.refusal(access, answer, doing)
    if not isinstance(dig(answer.json(), "id"), str):
        return unknown(f"Vercel answered {answer.status}, but not about the project. {LOOK}", answer)
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel was asked to {doing}, and did.", status=answer.status)


def _made_at(access: Access, deployment: str) -> int:
    """Return when a deployment was made, in milliseconds as Vercel counts. Raises ProviderError."""
    answer = API.read(access, f"/v13/deployments/{segment(deployment, 'a deployment id')}", client.scope(access))
    made = dig(answer.json(), "createdAt") if answer.ok else None
    if not isinstance(made, int | float):
        raise API.unreadable(access, answer, f"The deployment {deployment}")
    return int(made)


def _releases_stay(call: Call) -> Sequence[str]:
    return ("New releases are built and wait; somebody has to promote each of them.",)


def _pages_stay(call: Call) -> Sequence[str]:
    return (
        "What people have typed into pages that are open: it is lost if the live version does not know their form.",
    )


RELEASES = Way(observe_releases, hold_releases, _releases_stay)
PAGES = Way(observe_pages, cut_off_pages, _pages_stay)
