"""Resend adapter: sends one email per recipient, with an idempotency key that makes retries safe."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.resend import outcomes, preflight
from rollback_portal.adapters.resend.client import API, BATCH_PATH, MAX_IDEMPOTENCY_KEY_LENGTH
from rollback_portal.adapters.resend.emails import build_payloads
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    Provider,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, dig, rejected_outcome
from rollback_portal.sdk.shared import emails
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SvixScheme

UNDELIVERABLE_EVENTS = ("email.bounced", "email.complained", "email.suppressed")  # not delays: Resend retries those
UNOBSERVABLE_MESSAGE = (
    "Resend does not report which emails this step sent. Retrying within 24 hours is safe because requests "
    "are deduplicated."
)
SEND = Action(
    name="send",
    title="Send an email",
    parameters=emails.EMAIL_PARAMETERS,
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.KEYED,
    undo="Emails cannot be recalled. Send a correction.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=1,
    reversibility=Reversibility.NEVER,
)


class Resend(Provider):
    """Adapter for one Resend team, using an API key with sending access."""

    slug = "resend"
    name = "Resend"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "sender",
            "Sender",
            help="The sender's domain must be verified in Resend.",
            placeholder="Ops <ops@example.com>",
        ),
        Field("reply_to", "Reply-to address", required=False, placeholder="support@example.com"),
    )
    credentials = (
        Field(
            "api_key",
            "API key",
            placeholder="re_…",
            source="Resend → API keys → Create.",
            scope="“Sending access”, restricted to the sender's domain.",
        ),
        WEBHOOK_SECRET,
    )
    hook = SvixScheme()
    actions = (SEND,)
    roles = ("mail",)
    inserts_unsubscribe_link = True
    support = "https://resend.com/help"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation: reject invalid email addresses and header injection."""
        return super().validate_action(call) or emails.validate_email_parameters(call.parameters)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the API key, its permissions and the sender's domain without sending anything."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report the state as unreadable: Resend exposes neither our idempotency key nor our tag on an email.

        During planning there is no `attempt` and nothing has been sent. Say so, as "unreadable" would cause a warning.
        """
        if not attempt:
            return Observation(ObservedState.OTHER, "No email has been sent yet.")
        return Observation(ObservedState.UNREADABLE, UNOBSERVABLE_MESSAGE)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send one all-or-nothing batch with an email per recipient."""
        sender = access.settings.get("sender", "")
        reply_to = access.settings.get("reply_to", "")
        addresses = [sender, reply_to] if reply_to else [sender]
        if not all(emails.get_sender_domain(address) for address in addresses):
            return rejected_outcome("The connection's sender or reply-to address is invalid. Nothing was sent.")
        headers = {"Idempotency-Key": build_idempotency_key(attempt), "x-batch-validation": "strict"}
        payloads = build_payloads(sender, reply_to, call.parameters, attempt.marker)
        response = API.mutate(access, attempt, "POST", BATCH_PATH, body=payloads, headers=headers)
        return outcomes.classify_response(response, API.extract_error_text(access, response), len(payloads))

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Treat Resend's acceptance as success. Delivery is reported later by webhook."""
        message = "Resend accepted the emails. See Resend for delivery status."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    def undeliverable(self, event: str, payload: Mapping[str, object]) -> Sequence[str]:
        """Return the recipients of a permanent bounce, a complaint or a suppression event."""
        bounce_type = dig(payload, "data", "bounce", "type")  # absent from older payloads
        if bounce_type and str(bounce_type).lower() != "permanent":  # such as a full mailbox
            return ()
        return emails.normalise_emails(dig(payload, "data", "to")) if event in UNDELIVERABLE_EVENTS else ()

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the effects that undoing a rollback does not revert."""
        return ("Sent emails cannot be recalled.",)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the sent emails page."""
        return "" if access.base_url not in ("", self.default_base_url) else "https://resend.com/emails"


def build_idempotency_key(attempt: AttemptContext) -> str:
    """Return the key with which Resend deduplicates all attempts of a step for 24 hours."""
    return f"rollback-portal-{attempt.idempotency_key}"[:MAX_IDEMPOTENCY_KEY_LENGTH]
