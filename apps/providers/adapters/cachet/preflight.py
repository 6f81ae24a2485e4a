"""Read-only connection check for Cachet: version, token and components."""

from __future__ import annotations

from apps.providers.adapters.cachet.client import API, get_json, paginate
from apps.providers.adapters.cachet.search import get_name
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

UNVERIFIED_PERMISSIONS_MESSAGE = (
    "Cachet tells only when they are used whether the token has incidents.manage, incident-updates.manage and "
    "components.manage."
)


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        version = dig(get_json(access, "/version", subject="Cachet's version"), "data", "version")
        token_finding = _check_token(access)
        components = list(paginate(access, "/components", "The list of components"))
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    findings = [Finding("ok", f"Cachet {sanitise_text(version)} answers.", "version"), token_finding]
    if token_finding.level == "error":
        return findings
    names = ", ".join(sanitise_text(get_name(component)) for component in components[:10])
    if components:
        findings.append(Finding("ok", f"It has {len(components)} components: {names}.", "components"))
    else:
        findings.append(Finding("warning", "It has no components, so their status cannot be set.", "components"))
    return [*findings, Finding("ok", UNVERIFIED_PERMISSIONS_MESSAGE, "rights")]


def _check_token(access: ConnectionConfig) -> Finding:
    """Validate the token by listing subscribers, the only read endpoint that requires authentication."""
    response = API.read(access, "/api/subscribers", {"per_page": 1})
    if response.status == 401:
        return Finding("error", "Cachet does not know the token. Enter a valid one.", "sign-in")
    if response.status == 403:
        return Finding("ok", "Signed in; the token may not read subscribers, as it should be.", "sign-in")
    if response.status == 404:
        message = "This version of Cachet cannot be asked whether the token is good; it shows with the first change."
        return Finding("warning", message, "sign-in")
    if not response.ok:
        raise API.build_read_error(access, response, "Whether the token is good")
    return Finding("warning", "Signed in; the token may also read subscribers, which is not needed.", "sign-in")
