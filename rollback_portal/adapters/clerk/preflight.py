"""Read-only connection check: the Clerk key is valid and for the right instance. Reads no user data."""

from __future__ import annotations

from rollback_portal.adapters.clerk.client import count_users, get_instance_type
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError

FULL_ACCESS_MESSAGE = (
    "This key has full access to the instance because Clerk does not offer restricted keys. The portal only "
    "reads with it."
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
        return [Finding.from_error(error, "sign-in")]
    findings = [Finding("ok", f"Authenticated. The instance has {user_count} users.", "sign-in")]
    if mismatch := get_instance_mismatch(access):
        findings.append(Finding("error", mismatch, "instance"))
    if rate_limit := RATE_LIMITS.get(get_instance_type(access)):
        findings.append(Finding("ok", f"Rate limit for this instance: {rate_limit} requests per 10 seconds.", "limits"))
    return [*findings, Finding("warning", FULL_ACCESS_MESSAGE, "rights")]


def get_instance_mismatch(access: ConnectionConfig) -> str:
    """Return an error message if the key is not for the configured instance, otherwise an empty string."""
    expected = access.settings.get("instance")
    actual = get_instance_type(access)
    if not expected or not actual or expected == actual:
        return ""
    return (
        f"This key is for the {actual} Clerk instance, but the connection is set to {expected}. Enter the "
        f"{expected} key."
    )
