"""Submit one email per recipient to the SMTP server and track the result for each.

The server accepts or rejects each recipient separately, and the connection can drop between two. The outcome therefore
lists the accepted recipients, so that a retry can skip them.
"""

from __future__ import annotations

import smtplib
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from apps.providers.adapters.mail import message_builder, session
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, rejected_outcome
from rollback_portal.sdk.shared.emails import deduplicate_recipients, map_unsubscribe_urls

RETRY_DELAY_SECONDS = 60.0  # greylisting servers do not specify a delay
MAX_LISTED_RECIPIENTS = 5
SMTP_OK, SMTP_WILL_FORWARD = 250, 251
UNKNOWN_MAILBOX_CODES, POLICY_STATUS_PREFIX = frozenset({550, 551, 553}), "5.7."  # RFC 3463
NOT_SENT, REPLY_LOST = 0, -1  # pseudo reply codes: interrupted before or after DATA


@dataclass
class DeliveryReport:
    """Recipients by result: accepted, permanently rejected or deferred. `unconfirmed` got no reply to DATA."""

    accepted: list[str] = field(default_factory=list)
    rejected: dict[str, str] = field(default_factory=dict)
    deferred: dict[str, str] = field(default_factory=dict)
    unconfirmed: str = ""
    unknown_mailboxes: list[str] = field(default_factory=list)  # a subset of `rejected`
    rejection_code: int | None = None  # of the last rejection

    def record_reply(self, recipient: str, code: int, reply: str) -> None:
        """Record the server's reply for one recipient."""
        if code in (SMTP_OK, SMTP_WILL_FORWARD):
            self.accepted.append(recipient)
        elif code == REPLY_LOST:
            self.unconfirmed = recipient
        elif code >= 500:
            self.rejected[recipient], self.rejection_code = f"{code} {reply}", code
            if code in UNKNOWN_MAILBOX_CODES and not reply.startswith(POLICY_STATUS_PREFIX):
                self.unknown_mailboxes.append(recipient)
        else:
            self.deferred[recipient] = f"{code} {reply}" if code else reply


def send_emails(access: ConnectionConfig, parameters: Mapping[str, Any], attempt: AttemptContext) -> Outcome:
    """Send the emails in sequence. Raises NotSentError or AccessDeniedError if the session cannot be opened."""
    deadline = time.monotonic() + attempt.deadline_seconds
    recipients, report = deduplicate_recipients(parameters["to"]), DeliveryReport()
    with session.open_session(access, attempt.deadline_seconds) as server:
        for index, recipient in enumerate(recipients):
            remaining_seconds = deadline - time.monotonic()
            code, reply = NOT_SENT, "timed out" if remaining_seconds <= 0 else "stopped before sending"
            if remaining_seconds > 0 and attempt.permit():
                server.set_timeout(remaining_seconds)
                code, reply = _submit_email(
                    server, access, recipient, _render_email(access, parameters, attempt, recipient)
                )
            report.record_reply(recipient, code, reply)
            if code in (NOT_SENT, REPLY_LOST):
                report.deferred |= dict.fromkeys(recipients[index + 1 :], reply or "connection closed")
                break
    session.log_line(access, f"← accepted {len(report.accepted)} of {len(recipients)} emails")
    return build_outcome(session.get_server_name(access), report, len(recipients))


def build_outcome(server_name: str, report: DeliveryReport, total: int) -> Outcome:
    """Summarise the report as an outcome. It is a rejection only if no recipient was accepted."""
    # If no recipient was accepted, the rejections may be about the sender instead of the mailboxes.
    evidence = {"taken": report.accepted, "gone": report.unknown_mailboxes if report.accepted else []}
    undelivered = {**report.rejected, **report.deferred}
    summary = f"{server_name} accepted {_format_accepted_count(len(report.accepted), total)}."
    if report.unconfirmed:
        message = (
            f"{summary} The connection was lost while sending to {report.unconfirmed}. "
            f"{_format_undelivered(undelivered)}{UNKNOWN_EFFECT_MESSAGE}"
        )
        return Outcome(OutcomeKind.AMBIGUOUS, message, retryable=True, evidence=evidence)
    if not undelivered:
        return Outcome(OutcomeKind.SUCCEEDED, summary, status=250, evidence=evidence)
    if report.accepted and not report.deferred:
        return Outcome(
            OutcomeKind.SUCCEEDED,
            f"{summary} {_format_undelivered(undelivered)}".strip(),
            status=250,
            evidence=evidence,
        )
    if report.accepted:
        message = f"{summary} {_format_undelivered(undelivered)}Resend to these recipients only."
        return Outcome(OutcomeKind.AMBIGUOUS, message, retryable=True, evidence=evidence)
    if not report.deferred:
        rejection = rejected_outcome(
            f"{server_name} rejected the email. {_format_undelivered(undelivered)}Nothing was sent."
        )
        return Outcome(rejection.kind, rejection.message, status=report.rejection_code, evidence=evidence)
    message = f"{server_name} is temporarily not accepting email. {_format_undelivered(undelivered)}Nothing was sent."
    return Outcome(
        OutcomeKind.RETRY_LATER, message, retry_after_seconds=RETRY_DELAY_SECONDS, retryable=True, evidence=evidence
    )


def _render_email(
    access: ConnectionConfig, parameters: Mapping[str, Any], attempt: AttemptContext, recipient: str
) -> bytes:
    sender, reply_to = access.settings.get("sender", ""), access.settings.get("reply_to", "")
    unsubscribe_url = map_unsubscribe_urls(parameters["to"], parameters.get("unsubscribe")).get(recipient, "")
    key = attempt.idempotency_key
    return message_builder.build_email(
        sender, reply_to, recipient, parameters, idempotency_key=key, unsubscribe_url=unsubscribe_url
    ).as_bytes()


def _submit_email(
    server: session.SmtpSession, access: ConnectionConfig, recipient: str, body: bytes
) -> tuple[int, str]:
    """Submit one email and return the reply code and text. A failure before DATA means it was not sent."""
    try:
        code, reply = server.mail(message_builder.get_envelope_address(access.settings["sender"]))
        if code == SMTP_OK:
            code, reply = server.rcpt(message_builder.get_envelope_address(recipient))
        if code not in (SMTP_OK, SMTP_WILL_FORWARD):
            server.rset()
            return code, session.format_reply(reply)
    except (smtplib.SMTPException, OSError):
        return NOT_SENT, "connection closed"
    try:
        code, reply = server.data(body)
    except smtplib.SMTPDataError as error:
        return error.smtp_code, session.format_reply(error.smtp_error)
    except (smtplib.SMTPException, OSError):
        return REPLY_LOST, ""
    return code, session.format_reply(reply)


def _format_accepted_count(accepted: int, total: int) -> str:
    if accepted == total:
        return "the email" if total == 1 else f"all {total} emails"
    return f"{accepted} of {total} emails" if accepted else "no emails"


def _format_undelivered(undelivered: Mapping[str, str]) -> str:
    """List the undelivered recipients with their reasons, followed by a space."""
    entries = [f"{recipient} ({reason})" for recipient, reason in list(undelivered.items())[:MAX_LISTED_RECIPIENTS]]
    overflow = [f"{len(undelivered) - MAX_LISTED_RECIPIENTS} more"] if len(undelivered) > MAX_LISTED_RECIPIENTS else []
    return f"Not sent to {', '.join([*entries, *overflow])}. " if undelivered else ""
