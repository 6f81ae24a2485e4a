"""Read-only connection check: the Clerk key is valid and for the right instance. Reads no user data."""

from __future__ import annotations

from apps.providers.adapters.clerk.client import count_users, get_instance_type
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError

FULL_ACCESS_MESSAGE = (
    "Clerk has no keys with fewer rights: this one may do everything in its instance, the portal only counts."
)
RATE_LIMITS = {"production": 1000, "development": 100}


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    if str(access.credentials.get("secret_key") or "").strip().startswith("pk_"):
        message = "This is a publishable key, which cannot count users. Enter a secret key (sk_…)."
        return [Finding("error", message, "key")]
    try:
        user_count = count_users(access)
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    findings = [Finding("ok", f"Signed in; the instance has {user_count} users.", "sign-in")]
    if mismatch := get_instance_mismatch(access):
        findings.append(Finding("error", mismatch, "instance"))
    if rate_limit := RATE_LIMITS.get(get_instance_type(access)):
        findings.append(Finding("ok", f"Clerk takes {rate_limit} requests in 10 seconds for this instance.", "limits"))
    return [*findings, Finding("warning", FULL_ACCESS_MESSAGE, "rights")]


def get_instance_mismatch(access: ConnectionConfig) -> str:
    """Return an error message if the key is not for the configured instance, otherwise an empty string."""
    expected, actual = access.settings.get("instance") or "", get_instance_type(access)
    if expected in ("", actual) or not actual:
        return ""
    return f"The key is one of Clerk's {actual} instance, but the connection says {expected}. Enter the other key."
