"""Read-only connection check: Alertmanager is reachable and a webhook secret is configured."""

from __future__ import annotations

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

API = ApiClient(
    "Alertmanager",
    "",
    lambda access: (
        {"Authorization": f"Bearer {require_credential(access, 'token', 'Alertmanager')}"}
        if access.credentials.get("token")
        else {}
    ),
)
NO_WEBHOOK_SECRET_MESSAGE = (
    "No webhook secret is set, so alerts are rejected. Set one here and in the Alertmanager receiver."  # noqa: S105
)


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    findings = []
    if not access.credentials.get("webhook_secret"):
        findings.append(Finding("warning", NO_WEBHOOK_SECRET_MESSAGE, "webhook-secret"))
    if not access.base_url:
        message = "No URL is set, so connectivity was not checked. Alertmanager can still send alerts."
        return [*findings, Finding("warning", message, "address")]
    try:
        return [*findings, _check_status(access)]
    except ProviderError as error:
        return [*findings, Finding.from_error(error, "address")]


def _check_status(access: ConnectionConfig) -> Finding:
    body = API.read_json(access, "/api/v2/status", "Alertmanager's status")
    version = dig(body, "versionInfo", "version")
    cluster_status = dig(body, "cluster", "status")
    if not version:
        raise ProviderError("This URL is not an Alertmanager server: the response has no version.")
    if cluster_status not in ("ready", "disabled", None):
        message = (
            f"Alertmanager {sanitise_text(version)} is reachable, but its cluster status is "
            f"“{sanitise_text(cluster_status)}”."
        )
        return Finding("warning", message, "cluster")
    return Finding("ok", f"Connected to Alertmanager {sanitise_text(version)}.", "address")
