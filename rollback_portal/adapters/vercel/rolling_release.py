"""Read and complete rolling releases. Without one, the live deployment gets all traffic."""

from __future__ import annotations

from dataclasses import dataclass, field

from rollback_portal.adapters.vercel import client, outcomes
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.outcomes import dig


@dataclass(frozen=True)
class Traffic:
    """The canary deployment of a rolling release, and each deployment's traffic in percent."""

    canary_id: str = ""
    shares: dict[str, float] = field(default_factory=dict)


def fetch_active(access: ConnectionConfig) -> object:
    """Return Vercel's active rolling release object, or None. Raises ProviderError.

    Not every plan has rolling releases, so an unavailable endpoint means that none is active.
    """
    path = f"/v1/projects/{client.get_project_segment(access)}/rolling-release"
    response = client.API.read(access, path, {"state": "ACTIVE", **client.get_team_query(access)})
    if not response.ok:
        error = client.API.build_read_error(access, response, "The rolling release status")
        is_feature_unavailable = isinstance(error, AccessDeniedError) and response.status != 401  # 401: invalid token
        if is_feature_unavailable:
            return None
        raise error
    release = dig(response.json(), "rollingRelease")
    return release if release and dig(release, "state") in (None, "ACTIVE") else None


def get_canary_id(release: object) -> str:
    """Return the ID of the release's canary deployment, or an empty string if it is not reported."""
    return client.get_deployment_id(dig(release, "canaryDeployment"))


def get_canary_percent(release: object) -> float:
    """Return the canary's percentage of traffic, or 0 if it is not reported."""
    percent = dig(release, "currentCanaryPercentage")  # preferred, as a stage can ramp up gradually
    if not isinstance(percent, int | float):
        percent = dig(release, "activeStage", "targetPercentage")
    return float(percent) if isinstance(percent, int | float) else 0.0


def complete(access: ConnectionConfig, attempt: AttemptContext, deployment: str) -> Outcome:
    """Send all traffic to the canary deployment."""
    path = f"/v1/projects/{client.get_project_segment(access)}/rolling-release/complete"
    body = {"canaryDeploymentId": deployment}
    response = client.API.mutate(access, attempt, "POST", path, client.get_team_query(access), body=body)
    if not response.ok:
        return outcomes.classify_error(access, response, f"send all traffic to {deployment}")
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel is sending all traffic to {deployment}.", status=response.status)


def fetch_traffic(access: ConnectionConfig) -> Traffic:
    """Return the traffic split, which is empty if no rolling release is active or it cannot be read."""
    try:
        release = fetch_active(access)
    except ProviderError:
        return Traffic()
    previous_id = client.get_deployment_id(dig(release, "currentDeployment"))
    canary_id = get_canary_id(release)
    percent = get_canary_percent(release)
    if previous_id and canary_id and percent:
        return Traffic(canary_id, {previous_id: 100 - percent, canary_id: percent})
    return Traffic(canary_id)
