"""Stripe adapter: checks that payments are reachable by reading the balance with a restricted key."""

from __future__ import annotations

from rollback_portal.adapters.stripe import payments, preflight
from rollback_portal.adapters.stripe.client import API, fetch_balance, list_currencies
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, InlineTimestampScheme

BALANCE = Check("balance", "Balance is available")
PAYMENT_FAILURES = Check("payment_failures", "Payment failure rate", unit="%", resolution_seconds=60)


class Stripe(ReadOnlyProvider):
    """Read-only adapter for one Stripe account."""

    slug = "stripe"
    name = "Stripe"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "mode",
            "Mode",
            required=False,
            kind="choice",
            choices=("live", "test"),
            help="The check fails if the key belongs to a different mode.",
        ),
    )
    credentials = (
        Field(
            "api_key",
            "Restricted key",
            placeholder="rk_live_…",
            source="Stripe dashboard → Developers → API keys → Create restricted key.",
            scope="“Balance: Read” and, to measure failed payments, “Charges: Read”.",
        ),
        WEBHOOK_SECRET,
    )
    hook = InlineTimestampScheme("Stripe-Signature")
    checks = (BALANCE, PAYMENT_FAILURES)
    roles = ("payments",)
    support = "https://support.stripe.com"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check that the key can read the balance and is not over-privileged."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Measure the payment failure rate, or check that Stripe returns a balance in the expected mode."""
        if call.action == PAYMENT_FAILURES.name:
            return payments.measure_failure_rate(PAYMENT_FAILURES, access, call.parameters)
        body = fetch_balance(access)
        if mode_error := preflight.validate_mode(access, body):
            return CheckResult.from_message(False, mode_error)
        currency_list = ", ".join(list_currencies(body)) or "no currencies yet"
        mode = "live" if body["livemode"] else "test"
        text = f"Stripe returned the {mode} mode balance ({currency_list})."
        return CheckResult.from_message(True, text)
