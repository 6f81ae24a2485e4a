"""Rolling releases: how one splits the traffic, and its end. Without one, all of it goes to what is live."""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.vercel import client, outcomes
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.outcomes import dig


def active(access: Access) -> Any:
    """Return the rolling release that is under way, as Vercel tells it, or None. Raises ProviderError.

    Not every plan has rolling releases: where Vercel has no such page, none is under way.
    """
    path = f"/v1/projects/{client.project_path(access)}/rolling-release"
    answer = client.API.read(access, path, {"state": "ACTIVE", **client.scope(access)})
    if not answer.ok:
        error = client.API.unreadable(access, answer, "Whether a rolling release is under way")
        if isinstance(error, Denied):
            return None
        raise error
    release = dig(answer.json(), "rollingRelease")
    return release if release and dig(release, "state") in (None, "ACTIVE") else None


def brought(release: Any) -> str:
    """Return the deployment that a rolling release brings, or an empty text where Vercel does not name it."""
    return client.id_of(dig(release, "canaryDeployment"))


def percent(release: Any) -> float:
    """Return how much of the traffic the new deployment gets; 0 where Vercel does not say."""
    told = dig(release, "currentCanaryPercentage")  # while a stage grows gradually, this is ahead of it
    found = told if isinstance(told, int | float) else dig(release, "activeStage", "targetPercentage")
    return float(found) if isinstance(found, int | float) else 0.0


def finish(access: Access, sending: Sending, deployment: str) -> Outcome:
    """Give everybody the deployment that a rolling release brings."""
    path = f"/v1/projects/{client.project_path(access)}/rolling-release/complete"
    body = {"canaryDeploymentId": deployment}
    answer = client.API.change(access, sending, "POST", path, client.scope(access), body=body)
    if not answer.ok:
        return outcomes.refusal(access, answer, f"give everybody {deployment}")
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel gives everybody {deployment}.", status=answer.status)


def canary_and_shares(access: Access) -> tuple[str, dict[str, float]]:
    """Return the canary deployment and each deployment's traffic in percent; both empty without a rolling release.

    Where Vercel does not tell, nothing is known, and that is no error.
    """
    try:
        release = active(access)
    except ProviderError:
        return "", {}
    old, new, share = client.id_of(dig(release, "currentDeployment")), brought(release), percent(release)
    return new, {old: 100 - share, new: share} if old and new and share else {}
