"""Read-only connection check: can the PagerDuty connection page and add notes?"""

from __future__ import annotations

import re

from apps.providers.adapters.pagerduty.client import OAUTH_TOKEN_PREFIXES, find_user_by_email, get_json, has_credential
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.webhook_signatures import check_webhook_secret

RESPONDER_ABILITY = "coordinated_responding"
READ_ONLY_ROLES = ("read_only_user", "read_only_limited_user")
UNKNOWN_PERMISSIONS_MESSAGE = (
    "PagerDuty tells only when it is used whether an API key may write: it must not be a read-only key."
)


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Provider errors are reported as findings, not raised."""
    findings = [*_check_routing_key(access), *_check_api_access(access)]
    if not findings:
        return [
            Finding(
                "error",
                "Enter an API token or a routing key; without one nothing can be done.",
                "credentials",
            )
        ]
    if not has_credential(access, "api_token"):
        message = "Without an API token the portal can page, but add no notes and not see whether a page arrived."
        findings.append(Finding("warning", message, "api-token"))
    elif not has_credential(access, "routing_key") and not access.settings.get("service_id"):
        message = "Paging needs a routing key or a service id; only notes work without."
        findings.append(Finding("warning", message, "service"))
    return [*findings, *check_webhook_secret(access.credentials, "PagerDuty")]


def _check_routing_key(access: ConnectionConfig) -> list[Finding]:
    if not has_credential(access, "routing_key"):
        return []
    if not re.fullmatch(r"[A-Za-z0-9]{32}", str(access.credentials["routing_key"])):
        message = "The routing key does not look like one: it has 32 letters and digits."
        return [Finding("warning", message, "routing-key")]
    return [Finding("ok", "The routing key looks right; only a real page can prove it.", "routing-key")]


def _check_api_access(access: ConnectionConfig) -> list[Finding]:
    if not has_credential(access, "api_token"):
        return []
    try:
        findings = [_check_authentication(access), *_check_token_type(access), *_check_from_user(access)]
        return [*findings, *_check_service(access), *_check_plan_abilities(access)]
    except ProviderError as error:
        return [Finding("error", str(error), "api-token")]


def _check_authentication(access: ConnectionConfig) -> Finding:
    get_json(access, "/incidents", {"limit": 1}, "The list of incidents")
    return Finding("ok", "Signed in; incidents can be read.", "api-token")


def _check_token_type(access: ConnectionConfig) -> list[Finding]:
    """Warn about OAuth tokens, recognised by their prefix: they expire, unlike API keys."""
    if str(access.credentials["api_token"]).strip().startswith(OAUTH_TOKEN_PREFIXES):
        message = "This is an OAuth token: it ends, and PagerDuty does not tell when. An API key does not end."
        return [Finding("warning", message, "expiry")]
    return [Finding("ok", UNKNOWN_PERMISSIONS_MESSAGE, "rights")]


def _check_plan_abilities(access: ConnectionConfig) -> list[Finding]:
    """Warn if the plan lacks responder requests, the only ability that an action requires."""
    try:
        abilities = dig(get_json(access, "/abilities", subject="The list of abilities"), "abilities")
    except ProviderError:
        return []  # a token without this scope can still do everything else
    if not isinstance(abilities, list) or RESPONDER_ABILITY in abilities:
        return []
    message = "The account's plan has no responder requests, so people cannot be asked to join an incident."
    return [Finding("warning", message, "plan")]


def _check_from_user(access: ConnectionConfig) -> list[Finding]:
    email = access.settings.get("from_email", "")
    try:
        user = find_user_by_email(access, email)
    except AccessDeniedError:
        return []  # a token that cannot list users can still add notes
    if user and dig(user, "role") in READ_ONLY_ROLES:
        message = f"The PagerDuty user {sanitise_text(email)} may only read. Choose one who may change incidents."
        return [Finding("error", message, "from")]
    if user:
        return [Finding("ok", f"{sanitise_text(email)} is a PagerDuty user.", "from")]
    message = f"PagerDuty knows no user {sanitise_text(email)}; it refuses notes from an unknown address."
    return [Finding("error", message, "from")]


def _check_service(access: ConnectionConfig) -> list[Finding]:
    service_id = access.settings.get("service_id", "")
    if not service_id:
        return []
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,64}", service_id):
        return [Finding("error", f"“{sanitise_text(service_id)}” cannot be a service id.", "service")]
    try:
        service = dig(get_json(access, f"/services/{service_id}", subject=f"The service {service_id}"), "service")
    except AccessDeniedError as error:
        return [Finding("warning", str(error), "service")]
    name, status = dig(service, "name"), dig(service, "status")
    if status in ("disabled", "maintenance"):
        message = f"The service {sanitise_text(name or service_id)} is in the state “{status}”: nobody is paged by it."
        return [Finding("warning", message, "service")]
    return [Finding("ok", f"The service {sanitise_text(name or service_id)} is there.", "service")]
