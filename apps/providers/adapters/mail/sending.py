"""Hand a mail for each address to the server, and say of each what became of it.

A server takes or refuses every address by itself, and the connection can break between two of them. So the outcome
tells for whom it has taken a mail, and a repetition can leave them out.
"""

from __future__ import annotations

import smtplib
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from apps.providers.adapters.mail import session, writing
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, Sending
from rollback_portal.sdk.outcomes import LOOK, refused
from rollback_portal.sdk.shared.emails import leaving_by, unique

LATER_SECONDS = 60.0  # servers that know nobody yet ask to come back after a while, and do not say when
NAMED = 5
TAKEN, FORWARDED = 250, 251
NO_SUCH_ADDRESS, POLICY = frozenset({550, 551, 553}), "5.7."  # RFC 3463: X.7.X is about rights, not the mailbox
STOPPED, UNKNOWN = 0, -1  # no answer: before the mail was there, and after it was sent


@dataclass
class Tally:
    """What became of each address: taken, refused for good, put off. In `doubt` is one whose answer never came."""

    taken: list[str] = field(default_factory=list)
    refused: dict[str, str] = field(default_factory=dict)
    later: dict[str, str] = field(default_factory=dict)
    doubt: str = ""
    gone: list[str] = field(default_factory=list)  # refused because there is no such address
    code: int | None = None  # of the last refusal

    def count(self, person: str, code: int, said: str) -> None:
        """Add what the server answered for one address."""
        if code in (TAKEN, FORWARDED):
            self.taken.append(person)
        elif code == UNKNOWN:
            self.doubt = person
        elif code >= 500:
            self.refused[person], self.code = f"{code} {said}", code
            if code in NO_SUCH_ADDRESS and not said.startswith(POLICY):
                self.gone.append(person)
        else:
            self.later[person] = f"{code} {said}" if code else said


def send(access: Access, parameters: Mapping[str, Any], sending: Sending) -> Outcome:
    """Send the mails one after the other. Raises NotSent or Denied where none has left."""
    until = time.monotonic() + sending.deadline_seconds
    people, tally = unique(parameters["to"]), Tally()
    with session.session(access, sending.deadline_seconds) as server:
        for number, person in enumerate(people):
            left = until - time.monotonic()
            code, said = STOPPED, "the time was over" if left <= 0 else "it was stopped before"
            if left > 0 and sending.permit():
                server.wait_at_most(left)
                code, said = _hand_over(server, access, person, _written(access, parameters, sending, person))
            tally.count(person, code, said)
            if code in (STOPPED, UNKNOWN):
                tally.later |= dict.fromkeys(people[number + 1 :], said or "the connection had ended")
                break
    session.tell(access, f"← took {len(tally.taken)} of {len(people)} mails")
    return outcome(session.name_of(access), tally, len(people))


def outcome(name: str, tally: Tally, count: int) -> Outcome:
    """Return what all of it comes to. Only where nobody got a mail it is a plain refusal."""
    # Where nobody was taken, the server may mean the sender.
    evidence = {"taken": tally.taken, "gone": tally.gone if tally.taken else []}
    missing = {**tally.refused, **tally.later}
    told = f"{name} took {_mails(len(tally.taken), count)}."
    if tally.doubt:
        text = f"{told} The connection broke while it took the one to {tally.doubt}. {_listed(missing)}{LOOK}"
        return Outcome(OutcomeKind.AMBIGUOUS, text, retryable=True, evidence=evidence)
    if not missing:
        return Outcome(OutcomeKind.SUCCEEDED, told, status=250, evidence=evidence)
    if tally.taken and not tally.later:
        return Outcome(OutcomeKind.SUCCEEDED, f"{told} {_listed(missing)}".strip(), status=250, evidence=evidence)
    if tally.taken:
        text = f"{told} {_listed(missing)}Send it to them again, and to nobody else."
        return Outcome(OutcomeKind.AMBIGUOUS, text, retryable=True, evidence=evidence)
    if not tally.later:
        ended = refused(f"{name} refused it. {_listed(missing)}Nothing was sent.")
        return Outcome(ended.kind, ended.message, status=tally.code, evidence=evidence)
    text = f"{name} takes no mail just now. {_listed(missing)}Nothing was sent."
    return Outcome(OutcomeKind.RETRY_LATER, text, retry_after_seconds=LATER_SECONDS, retryable=True, evidence=evidence)


def _written(access: Access, parameters: Mapping[str, Any], sending: Sending, person: str) -> bytes:
    sender, reply_to = access.settings.get("sender", ""), access.settings.get("reply_to", "")
    page = leaving_by(parameters["to"], parameters.get("unsubscribe")).get(person, "")
    key = sending.idempotency_key
    return writing.mail(sender, reply_to, person, parameters, key=key, page=page).as_bytes()


def _hand_over(server: session.Session, access: Access, person: str, body: bytes) -> tuple[int, str]:
    """Return what the server answered to one mail. While it has not all of it, it has none."""
    try:
        code, said = server.mail(writing.bare(access.settings["sender"]))
        if code == TAKEN:
            code, said = server.rcpt(writing.bare(person))
        if code not in (TAKEN, FORWARDED):
            server.rset()
            return code, session.words(said)
    except (smtplib.SMTPException, OSError):
        return STOPPED, "the connection had ended"
    try:
        code, said = server.data(body)
    except smtplib.SMTPDataError as error:
        return error.smtp_code, session.words(error.smtp_error)
    except (smtplib.SMTPException, OSError):
        return UNKNOWN, ""
    return code, session.words(said)


def _mails(taken: int, count: int) -> str:
    if taken == count:
        return "the mail" if count == 1 else f"all {count} mails"
    return f"{taken} of {count} mails" if taken else "no mail"


def _listed(missing: Mapping[str, str]) -> str:
    """Say who got nothing and why, with a blank behind it."""
    shown = [f"{person} ({why})" for person, why in list(missing.items())[:NAMED]]
    more = [f"{len(missing) - NAMED} more"] if len(missing) > NAMED else []
    return f"Not to {', '.join([*shown, *more])}. " if missing else ""
