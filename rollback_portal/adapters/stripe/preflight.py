"""Read-only connection check: can the key read the balance, and is it over-privileged?"""

from __future__ import annotations

from rollback_portal.adapters.stripe.client import fetch_balance
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError

SECRET_KEY_MESSAGE = (
    "This is a secret key (sk_…), which may have full access to Stripe. Use a key that is restricted to "  # noqa: S105
    "“Balance: Read”."
)
PUBLISHABLE_KEY_MESSAGE = "This is a publishable key, which cannot read the balance. Enter a restricted key (rk_…)."


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    api_key = str(access.credentials.get("api_key") or "").strip()
    if api_key.startswith("pk_"):  # a publishable key, which cannot read the account
        return [Finding("error", PUBLISHABLE_KEY_MESSAGE, "key")]
    try:
        body = fetch_balance(access)
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    mode = "live" if body["livemode"] else "test"
    results = [Finding("ok", f"Authenticated. The key can read the {mode} mode balance.", "sign-in")]
    if mode_error := validate_mode(access, body):
        results.append(Finding("error", mode_error, "mode"))
    if api_key.startswith("sk_"):  # an unrestricted secret key, which grants more than the portal needs
        results.append(Finding("warning", SECRET_KEY_MESSAGE, "rights"))
    return results


def validate_mode(access: ConnectionConfig, body: dict[str, object]) -> str:
    """Return an error message if the balance's mode differs from the connection's, or an empty string."""
    expected_mode = access.settings.get("mode") or ""
    mode = "live" if body["livemode"] else "test"
    if expected_mode in ("", mode):
        return ""
    return (
        f"This is a {mode} mode key, but the connection is set to {expected_mode} mode. Enter a {expected_mode} "
        "mode key."
    )
