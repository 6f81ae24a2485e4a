"""SMTP provider: sends a separate email to each recipient and reports the result for each."""

from __future__ import annotations

import smtplib
from collections.abc import Sequence

from apps.providers.adapters.mail import delivery as smtp_delivery
from apps.providers.adapters.mail import message_builder, session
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
    ProviderError,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import (
    always_returns_observation,
    always_returns_outcome,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.shared import emails

UNOBSERVABLE_MESSAGE = "A mail server does not tell which mails it has taken before."
CHECK_TIMEOUT_SECONDS = 15.0
SEND_ACTION = Action(
    name="send",
    title="Send a mail",
    parameters=emails.EMAIL_PARAMETERS,
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="A mail cannot be called back. Send a correction.",
    usual_seconds=2,
    gives_up_seconds=300,
    settle_seconds=1,
    reversibility=Reversibility.NEVER,
)


class Mail(Provider):
    """One account on an SMTP server."""

    slug = "mail"
    name = "Mail server (SMTP)"
    address_schemes = session.SCHEMES
    address_example = "smtp://mail.example.com:587, or smtps://mail.example.com:465"
    settings = (
        Field(
            "sender", "Sender", help="An address that this account may send from.", placeholder="Ops <ops@example.com>"
        ),
        Field("reply_to", "Answers go to", required=False, placeholder="support@example.com"),
        Field(
            "user",
            "User",
            required=False,
            help="Empty for a server that asks for no password.",
            placeholder="ops@example.com",
        ),
        Field(
            "encryption",
            "Encryption",
            required=False,
            kind="choice",
            choices=(session.STARTTLS, session.NO_ENCRYPTION),
            help="STARTTLS unless chosen otherwise. With an address that begins with smtps:// it does not matter.",
        ),
    )
    credentials = (Field("password", "Password", required=False, help="Many services want one that is for apps."),)
    account_settings = ("user",)
    actions = (SEND_ACTION,)
    roles = ("mail",)

    def problems(self, call: ActionCall) -> Sequence[str]:
        """Add validation of recipients, subject and unsubscribe URLs, which prevents header injection."""
        return super().problems(call) or emails.validate_email_parameters(call.parameters)

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and test the sender with MAIL FROM, without sending an email."""
        sender = access.settings.get("sender", "")
        if not emails.get_sender_domain(sender):
            return [
                Finding("error", f"The sender “{sanitise_text(sender)}” is not a mail address. Correct it.", "sender")
            ]
        try:
            with session.open_session(access, CHECK_TIMEOUT_SECONDS) as server:
                is_encrypted = server.is_encrypted
                code, reply = server.mail(message_builder.get_envelope_address(sender))
                server.rset()
        except ProviderError as error:
            return [Finding("error", str(error), "sign-in")]
        except (smtplib.SMTPException, OSError) as error:
            return [Finding("error", f"The server broke the connection off ({sanitise_text(error)}).", "sign-in")]
        findings = [Finding("ok", "The server lets the portal in.", "sign-in")]
        if not is_encrypted:
            findings.append(
                Finding("warning", "The connection is not encrypted: mails and password can be read.", "tls")
            )
        if code >= 400:
            message = (
                f"The server does not take {sanitise_text(sender)} as the sender: "
                f"{code} “{session.format_reply(reply)}”."
            )
            return [*findings, Finding("error", message, "sender")]
        return [*findings, Finding("ok", f"The server takes {sanitise_text(sender)} as the sender.", "sender")]

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report the effect as unreadable. During planning nothing has been sent, so that is reported instead."""
        if not attempt:
            return Observation(ObservedState.OTHER, "No mail has been sent yet.")
        return Observation(ObservedState.UNREADABLE, UNOBSERVABLE_MESSAGE)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send one email per recipient."""
        sender, reply_to = access.settings.get("sender", ""), access.settings.get("reply_to", "")
        if not emails.get_sender_domain(sender) or (reply_to and not emails.get_sender_domain(reply_to)):
            return rejected_outcome(
                "Sender or answer address of the connection is not a mail address. Nothing was sent."
            )
        return smtp_delivery.send_emails(access, call.parameters, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Treat the server's acceptance as success. Delivery itself cannot be verified."""
        message = "The mail server took the mails. What cannot be delivered comes back to the sender's mailbox."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Warn that sent emails cannot be recalled."""
        return ("Mails that were sent stay sent.",)
