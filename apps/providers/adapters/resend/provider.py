"""Resend: mail an audience, one mail for each address, with a key by which Resend recognises a repetition."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.resend import outcomes, preflight
from apps.providers.adapters.resend.client import API, BATCH, LONGEST_KEY
from apps.providers.adapters.resend.mails import written
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Call,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    Proof,
    Provider,
    Reversibility,
    Risk,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import dig, ends_in_an_observation, ends_in_an_outcome, refused
from rollback_portal.sdk.shared import emails
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SvixHook

GONE = ("email.bounced", "email.complained", "email.suppressed")  # a delay is not among them: it tries again
UNSEEN = (
    "Resend does not tell which mails belong to a key. Sending again within 24 hours is harmless: the key is the same."
)
SEND = Action(
    name="send",
    title="Send a mail",
    parameters=emails.PARAMETERS,
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.KEYED,
    undo="A mail cannot be called back. Send a correction.",
    usual_seconds=2,
    gives_up_seconds=60,
    settle_seconds=1,
    reversibility=Reversibility.NEVER,
)


class Resend(Provider):
    """One Resend team, by way of a key that may send."""

    slug = "resend"
    name = "Resend"
    default_base_url = API.default_base_url
    settings = (
        Field("sender", "Sender", help="Its domain has to be verified in Resend.", placeholder="Ops <ops@example.com>"),
        Field("reply_to", "Answers go to", required=False, placeholder="support@example.com"),
    )
    credentials = (
        Field("api_key", "API key", help="With “Sending access” for the sender's domain.", placeholder="re_…"),
        WEBHOOK_SECRET,
    )
    hook = SvixHook()
    actions = (SEND,)
    roles = ("mail",)
    support = "https://resend.com/help"

    def problems(self, call: Call) -> Sequence[str]:
        """Name broken addresses and refuse what would begin another header, besides what every provider checks."""
        return super().problems(call) or emails.problems(call.parameters)

    def check(self, access: Access) -> list[Finding]:
        """Sign in, look whether the sender's domain is verified and what the key may do; send nothing."""
        return preflight.findings(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say that it cannot be seen: what Resend shows of a mail has neither our key nor our tag.

        While a plan is made nothing can have been sent yet, and that is not worth a warning.
        """
        if not sending:
            return Observation(Seen.OTHER, "No mail has been sent yet.")
        return Observation(Seen.UNREADABLE, UNSEEN)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Send one batch with a mail for each address: all are taken, or none."""
        sender, reply_to = access.settings.get("sender", ""), access.settings.get("reply_to", "")
        if not emails.domain_of(sender) or (reply_to and not emails.domain_of(reply_to)):
            return refused("Sender or answer address of the connection is not a mail address. Nothing was sent.")
        headers = {"Idempotency-Key": key_of(sending), "x-batch-validation": "strict"}
        messages = written(sender, reply_to, call.parameters, sending.marker)
        answer = API.change(access, sending, "POST", BATCH, body=messages, headers=headers)
        return outcomes.outcome(answer, API.said(access, answer), len(messages))

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Take Resend's word that it accepted the mails; whether they arrive, its delivery reports tell."""
        text = "Resend confirmed that it took the mails; its delivery reports tell whether they arrive."
        return Verification(Proof.SATISFIED, text, (("done", text),))

    def undeliverable(self, event: str, told: Mapping[str, Any]) -> Sequence[str]:
        """Return whom a report of Resend names as gone, as calling our mails unwanted, or as blocked by it since."""
        return emails.bare(dig(told, "data", "to")) if event in GONE else ()

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return ("Mails that were sent stay sent.",)

    def link(self, access: Access, call: Call) -> str:
        """Return the page of the mails that were sent."""
        return "" if access.base_url not in ("", self.default_base_url) else "https://resend.com/emails"


def key_of(sending: Sending) -> str:
    """Return the key by which Resend recognises all attempts of a step for 24 hours."""
    return f"rollback-portal-{sending.idempotency_key}"[:LONGEST_KEY]
