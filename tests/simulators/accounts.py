"""API clients for the provider simulators, authenticated as a seeded customer."""

from typing import Any

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

VERCEL_TOKEN = "vercel_simulated_motion_mavericks"
# Seeded production deployments, newest first.
LIVE, PREVIOUS, OLDER = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK", "dpl_9Gk4hVsJ"


class Vercel:
    """Vercel API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators, token: str = VERCEL_TOKEN) -> None:
        self.base = simulators.get_url("vercel")
        self.headers = {"Authorization": f"Bearer {token}"}

    def __call__(self, method: str, path: str, data: Any = None, **headers: str) -> RawResponse:
        extra_headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return send_request(f"{self.base}{path}", method, headers={**self.headers, **extra_headers}, data=data)

    def rollback(self, deployment: str, **headers: str) -> RawResponse:
        return self("POST", f"/v1/projects/prj_portal/rollback/{deployment}", **headers)

    def get_project(self) -> dict[str, Any]:
        return self("GET", "/v9/projects/prj_portal?rollbackInfo=true").json()

    def get_alias_job(self) -> dict[str, Any] | None:
        return self.get_project()["lastAliasRequest"]

    def list_live_deployments(self) -> list[str]:
        """Return the deployment id behind each production alias."""
        return [alias["deployment"]["id"] for alias in self.get_project()["alias"]]


class LaunchDarkly:
    """LaunchDarkly API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("launchdarkly")
        self.headers = {"Authorization": simulators.account("launchdarkly")["credentials"]["token"]}

    def __call__(self, method: str, path: str, data: Any = None, **headers: str) -> RawResponse:
        extra_headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return send_request(f"{self.base}/api/v2{path}", method, headers={**self.headers, **extra_headers}, data=data)

    def patch_flag(self, flag: str, kind: str, **extra: Any) -> RawResponse:
        body = {"environmentKey": "production", "instructions": [{"kind": kind}], **extra}
        content_type = "application/json; domain-model=launchdarkly.semanticpatch"
        return self("PATCH", f"/flags/portal/{flag}", body, Content_Type=content_type)

    def get_production_config(self, flag: str) -> dict[str, Any]:
        return self("GET", f"/flags/portal/{flag}?env=production").json()["environments"]["production"]


class PagerDuty:
    """PagerDuty API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        description = simulators.account("pagerduty")
        self.base = simulators.get_url("pagerduty")
        self.routing_key = description["credentials"]["routing_key"]
        self.service = description["settings"]["service_id"]
        self.open_incident = next(iter(description["objects"]["incidents"]))
        self.key = description["credentials"]["api_token"]
        self.from_email = description["settings"]["from_email"]

    def __call__(self, method: str, path: str, data: Any = None, sender: str | None = None) -> RawResponse:
        headers = {"Authorization": f"Token token={self.key}", "From": sender or self.from_email}
        return send_request(f"{self.base}{path}", method, headers=headers, data=data)

    def send_event(self, action: str, dedup_key: str, summary: str = "Share links fail") -> RawResponse:
        payload = {"summary": summary, "source": "portal", "severity": "critical"}
        body = {
            "routing_key": self.routing_key,
            "event_action": action,
            "dedup_key": dedup_key,
            "payload": payload,
        }
        return send_request(f"{self.base}/v2/enqueue", "POST", data=body)

    def list_incidents(self, query: str = "") -> list[dict[str, Any]]:
        return self("GET", f"/incidents?{query}").json()["incidents"]


def visit_site(simulators: Simulators, path: str, site: str = "motion-mavericks") -> RawResponse:
    """Request a path on an organisation's public site, or at a deployment's own URL if `site` is its ID."""
    return send_request(f"{simulators.get_url('site')}/{site}{path}")
