"""Clerk adapter: checks that users and session signing keys are available, without reading user data."""

from __future__ import annotations

from rollback_portal.adapters.clerk import preflight
from rollback_portal.adapters.clerk.client import API, count_users, get_json
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SvixScheme
from rollback_portal.text import format_count

USERS_CHECK = Check(
    "users",
    "User count is available",
    parameters=(
        Parameter(
            "at_least", "Minimum users", kind="number", required=False, help="The check fails if there are fewer users."
        ),
    ),
)
SIGNING_KEYS_CHECK = Check("signing_keys", "Session signing keys are available")


class Clerk(ReadOnlyProvider):
    """Read-only access to a Clerk instance."""

    slug = "clerk"
    name = "Clerk"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "instance",
            "Instance",
            required=False,
            kind="choice",
            choices=("production", "development"),
            help="Checks fail if the key belongs to a different instance.",
        ),
    )
    credentials = (
        Field(
            "secret_key",
            "Secret key",
            placeholder="sk_live_…",
            source="Clerk dashboard → API keys → Secret keys.",
            scope="Clerk keys have no scopes. Create a separate key for the portal, so that you can revoke it.",
        ),
        WEBHOOK_SECRET,
    )
    hook = SvixScheme()
    checks = (USERS_CHECK, SIGNING_KEYS_CHECK)
    roles = ("identity",)
    support = "https://clerk.com/support"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and count the users. Read-only."""
        return preflight.check_connection(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the user count check or the signing key check."""
        if mismatch := preflight.get_instance_mismatch(access):
            return CheckResult.from_message(False, mismatch)
        return _check_signing_keys(access) if call.action == "signing_keys" else _check_user_count(access, call)


def _check_user_count(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    user_count = count_users(access)
    minimum = call.parameters.get("at_least")
    passed = minimum is None or user_count >= minimum
    expectation = "" if minimum is None else f"; expected at least {minimum:g}"
    message = f"Clerk reports {user_count} users{expectation}."
    status = "done" if passed else "failed"
    status_lines = ((status, message),)
    return CheckResult(passed, message, status_lines, value=float(user_count))


def _check_signing_keys(access: ConnectionConfig) -> CheckResult:
    keys = dig(get_json(access, "/jwks", "The signing keys"), "keys")
    if not isinstance(keys, list):
        message = "Clerk returned an invalid key set."
        return CheckResult(None, message, (("unknown", message),))  # None: neither passed nor failed
    if keys:
        return CheckResult.from_message(True, f"Clerk returned {format_count(len(keys), 'signing key')}.")
    message = "Clerk has no signing keys, so sessions cannot be verified."
    return CheckResult.from_message(False, message)
