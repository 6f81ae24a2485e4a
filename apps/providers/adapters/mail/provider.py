"""Mail by any SMTP server: a mail of its own for each address, and the truth about each."""

from __future__ import annotations

import smtplib
from collections.abc import Sequence

from apps.providers.adapters.mail import sending as delivering
from apps.providers.adapters.mail import session, writing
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
    ProviderError,
    Reversibility,
    Risk,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome, quoted, refused
from rollback_portal.sdk.shared import emails

UNSEEN = "A mail server does not tell which mails it has taken before."
CHECK_SECONDS = 15.0
SEND = Action(
    name="send",
    title="Send a mail",
    parameters=emails.PARAMETERS,
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="A mail cannot be called back. Send a correction.",
    usual_seconds=2,
    gives_up_seconds=300,
    settle_seconds=1,
    reversibility=Reversibility.NEVER,
)


class Mail(Provider):
    """One account at a mail server."""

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
            choices=(session.STARTTLS, session.PLAIN),
            help="STARTTLS unless chosen otherwise. With an address that begins with smtps:// it does not matter.",
        ),
    )
    credentials = (Field("password", "Password", required=False, help="Many services want one that is for apps."),)
    account_settings = ("user",)
    actions = (SEND,)
    roles = ("mail",)

    def problems(self, call: Call) -> Sequence[str]:
        """Name broken addresses and refuse what would begin another header, besides what every provider checks."""
        return super().problems(call) or emails.problems(call.parameters)

    def check(self, access: Access) -> list[Finding]:
        """Sign in and name the sender to the server; send nothing."""
        sender = access.settings.get("sender", "")
        if not emails.domain_of(sender):
            return [Finding("error", f"The sender “{quoted(sender)}” is not a mail address. Correct it.", "sender")]
        try:
            with session.session(access, CHECK_SECONDS) as server:
                hidden = server.is_encrypted
                code, said = server.mail(writing.bare(sender))
                server.rset()
        except ProviderError as error:
            return [Finding("error", str(error), "sign-in")]
        except (smtplib.SMTPException, OSError) as error:
            return [Finding("error", f"The server broke the connection off ({quoted(error)}).", "sign-in")]
        found = [Finding("ok", "The server lets the portal in.", "sign-in")]
        if not hidden:
            found.append(Finding("warning", "The connection is not encrypted: mails and password can be read.", "tls"))
        if code >= 400:
            text = f"The server does not take {quoted(sender)} as the sender: {code} “{session.words(said)}”."
            return [*found, Finding("error", text, "sender")]
        return [*found, Finding("ok", f"The server takes {quoted(sender)} as the sender.", "sender")]

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say that it cannot be seen. While a plan is made no mail was sent yet, and that is not worth a warning."""
        if not sending:
            return Observation(Seen.OTHER, "No mail has been sent yet.")
        return Observation(Seen.UNREADABLE, UNSEEN)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Send each address its mail."""
        sender, reply_to = access.settings.get("sender", ""), access.settings.get("reply_to", "")
        if not emails.domain_of(sender) or (reply_to and not emails.domain_of(reply_to)):
            return refused("Sender or answer address of the connection is not a mail address. Nothing was sent.")
        return delivering.send(access, call.parameters, sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Take the server's word that it has the mails; whether they arrive nobody can tell from here."""
        text = "The mail server took the mails. What cannot be delivered comes back to the sender's mailbox."
        return Verification(Proof.SATISFIED, text, (("done", text),))

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return ("Mails that were sent stay sent.",)
