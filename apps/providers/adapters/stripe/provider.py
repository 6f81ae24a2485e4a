"""Stripe: ask whether payments can be reached, by reading the balance with a key that may do nothing else."""

from __future__ import annotations

from apps.providers.adapters.stripe import payments, preflight
from apps.providers.adapters.stripe.client import API, balance, currencies
from rollback_portal.sdk.check_support import ReadsOnly, ends_in_a_check_result
from rollback_portal.sdk.contract import Access, Call, Check, CheckResult, Field, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, TimedHook

BALANCE = Check("balance", "The balance can be read")
PAYMENT_FAILURES = Check("payment_failures", "Failed payments", unit="%", resolution_seconds=60)


class Stripe(ReadsOnly):
    """One Stripe account, read only."""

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
            help="Whether the key is for real payments; an answer of the other mode fails the check.",
        ),
    )
    credentials = (
        Field(
            "api_key",
            "Restricted key",
            help="A restricted key (rk_…) with “Balance: Read” and, to measure failed payments, “Charges: Read”.",
            placeholder="rk_live_…",
        ),
        WEBHOOK_SECRET,
    )
    hook = TimedHook("Stripe-Signature")
    checks = (BALANCE, PAYMENT_FAILURES)
    roles = ("payments",)
    support = "https://support.stripe.com"

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look whether the key may read the balance, and may not do more than that."""
        return preflight.findings(access)

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Measure failed payments, or say whether Stripe answers with the balance of the right mode."""
        if call.action == PAYMENT_FAILURES.name:
            return payments.failed_share(PAYMENT_FAILURES, access, call.parameters)
        body = balance(access)
        if wrong := preflight.wrong_mode(access, body):
            return CheckResult(False, wrong, (("failed", wrong),))
        kept = ", ".join(currencies(body)) or "no currency yet"
        text = f"Stripe answers with the {'live' if body['livemode'] else 'test'} balance ({kept})."
        return CheckResult(True, text, (("done", text),))
