"""Read-only connection check: the Mux token is valid and can list assets, and the signing key is usable."""

from __future__ import annotations

from rollback_portal.adapters.mux.client import WRONG_ENVIRONMENT_HINT, get_data
from rollback_portal.adapters.mux.playback_token import load_signing_key
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    try:
        assets = get_data(access, "/assets", "The asset list", {"limit": 1})
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    findings = [Finding("ok", "Authenticated. The token can read assets.", "sign-in")]
    if not assets.data:
        findings.append(Finding("warning", f"No assets found. {WRONG_ENVIRONMENT_HINT}", "environment"))
    if rate_limit := assets.headers.get("x-ratelimit-limit"):
        findings.append(
            Finding("ok", f"Rate limit for this environment: bursts of {sanitise_text(rate_limit)} requests.", "limits")
        )
    return [*findings, *_check_signing_key(access)]


def _check_signing_key(access: ConnectionConfig) -> list[Finding]:
    configured = [name for name in ("signing_key_id", "signing_key") if access.credentials.get(name)]
    if not configured:
        return []
    if len(configured) == 1:
        message = "Signed playback requires both the signing key ID and the signing key. Enter the missing value."
        return [Finding("error", message, "signing")]
    try:
        load_signing_key(access)
    except ProviderError as error:
        return [Finding.from_error(error, "signing")]
    return [Finding("ok", "The signing key is in a valid format for signed playback.", "signing")]
