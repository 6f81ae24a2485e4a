"""Read-only connection check for Cachet: version, token and components."""

from __future__ import annotations

from rollback_portal.adapters.cachet.client import API, get_json, paginate
from rollback_portal.adapters.cachet.search import get_name
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

UNVERIFIED_PERMISSIONS_MESSAGE = (
    "Token permissions cannot be verified until first use. Required: incidents.manage, "
    "incident-updates.manage and components.manage."
)


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        version = dig(get_json(access, "/version", subject="The Cachet version"), "data", "version")
        token_finding = _check_token(access)
        components = list(paginate(access, "/components", "The component list"))
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    findings = [Finding("ok", f"Connected to Cachet {sanitise_text(version)}.", "version"), token_finding]
    if token_finding.level == "error":
        return findings
    names = ", ".join(sanitise_text(get_name(component)) for component in components[:10])
    if components:
        findings.append(Finding("ok", f"Components ({len(components)}): {names}.", "components"))
    else:
        findings.append(Finding("warning", "No components found, so component statuses cannot be set.", "components"))
    return [*findings, Finding("ok", UNVERIFIED_PERMISSIONS_MESSAGE, "rights")]


def _check_token(access: ConnectionConfig) -> Finding:
    """Validate the token by listing subscribers, the only read endpoint that requires authentication."""
    response = API.read(access, "/api/subscribers", {"per_page": 1})
    if response.status == 401:
        return Finding(
            "error",
            "Cachet rejected the API token. Enter a valid token.",
            "sign-in",
            category=ErrorCategory.CREDENTIALS,
        )
    if response.status == 403:
        return Finding("ok", "Authenticated. The token has no access to subscribers, as recommended.", "sign-in")
    if response.status == 404:
        message = (
            "This Cachet version does not support token validation. The token will be checked on the first change."
        )
        return Finding("warning", message, "sign-in")
    if not response.ok:
        raise API.build_read_error(access, response, "The token status")
    return Finding("warning", "Authenticated. The token can also read subscribers, which is not required.", "sign-in")
