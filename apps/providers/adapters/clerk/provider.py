"""Clerk adapter: checks that users and session signing keys are available, without reading user data."""

from __future__ import annotations

from apps.providers.adapters.clerk import preflight
from apps.providers.adapters.clerk.client import API, count_users, get_json
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SvixScheme

USERS_CHECK = Check(
    "users",
    "The users can be read",
    parameters=(
        Parameter("at_least", "At least", kind="number", required=False, help="Fails when there are fewer users."),
    ),
)
SIGNING_KEYS_CHECK = Check("signing_keys", "The keys that sessions are verified with can be read")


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
            help="A key of the other instance fails the checks.",
        ),
    )
    credentials = (
        Field("secret_key", "Secret key", help="Dashboard → API keys.", placeholder="sk_live_…"),
        WEBHOOK_SECRET,
    )
    hook = SvixScheme()
    checks = (USERS_CHECK, SIGNING_KEYS_CHECK)
    roles = ("identity",)
    support = "https://clerk.com/support"

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and count the users. Read-only."""
        return preflight.check_connection(access)

    @always_returns_check_result
    def examine(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the user count check or the signing key check."""
        if mismatch := preflight.get_instance_mismatch(access):
            return CheckResult(False, mismatch, (("failed", mismatch),))
        return _check_signing_keys(access) if call.action == "signing_keys" else _check_user_count(access, call)


def _check_user_count(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    user_count, minimum = count_users(access), call.parameters.get("at_least")
    passed = minimum is None or user_count >= minimum
    expectation = "" if minimum is None else f"; wanted at least {minimum:g}"
    message = f"Clerk answers with {user_count} users{expectation}."
    return CheckResult(passed, message, (("done" if passed else "failed", message),), value=float(user_count))


def _check_signing_keys(access: ConnectionConfig) -> CheckResult:
    keys = dig(get_json(access, "/jwks", "The signing keys"), "keys")
    if not isinstance(keys, list):
        message = "Clerk answered with something that is not a set of keys."
        return CheckResult(None, message, (("unknown", message),))
    if keys:
        message = f"Clerk answers with {len(keys)} signing key{'' if len(keys) == 1 else 's'}."
        return CheckResult(True, message, (("done", message),))
    message = "Clerk has no signing key, so no session can be verified."
    return CheckResult(False, message, (("failed", message),))
