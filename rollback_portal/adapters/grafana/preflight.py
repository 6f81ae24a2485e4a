"""Read-only connection check: Grafana is reachable and its webhooks can be authenticated."""

from __future__ import annotations

from rollback_portal.sdk.api_client import ApiClient
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

API = ApiClient("Grafana", "", lambda access: {})  # the health endpoint is public
MISSING_SECRET_MESSAGE = (
    "No webhook secret is set, so alerts are rejected. Set one here and in the Grafana contact point."  # noqa: S105
)


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    findings = []
    if not access.credentials.get("webhook_secret"):
        findings.append(Finding("warning", MISSING_SECRET_MESSAGE, "webhook-secret"))
    if not access.base_url:
        message = "No URL is set, so connectivity was not checked. Grafana can still send alerts."
        return [*findings, Finding("warning", message, "address")]
    try:
        return [*findings, _check_health(access)]
    except ProviderError as error:
        return [*findings, Finding.from_error(error, "address")]


def _check_health(access: ConnectionConfig) -> Finding:
    response = API.read(access, "/api/health")
    if not response.ok and response.status != 503:  # 503 means that its database is failing
        raise API.build_read_error(access, response, "Grafana's health status")
    body = response.json()
    database_status = dig(body, "database")
    if not database_status:
        raise ProviderError("This URL is not a Grafana server: the response has no health status.")

    version = dig(body, "version")
    server = f"Grafana {sanitise_text(version)}" if version else "Grafana"
    if database_status != "ok":
        message = f"{server} is reachable, but its database status is “{sanitise_text(database_status)}”."
        return Finding("warning", message, "database")
    return Finding("ok", f"Connected to {server}.", "address")
