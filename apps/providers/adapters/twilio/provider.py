"""Twilio: text people and call them, so that whoever sleeps wakes up. Votes are given in the portal, never by phone."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from xml.sax.saxutils import escape

from apps.providers.adapters.twilio import preflight, webhooks
from apps.providers.adapters.twilio.client import ADVICE, API, NAME, account, code_of
from rollback_portal.sdk.capabilities.inbound_events import Arrival
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Call,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    OutcomeKind,
    Parameter,
    Proof,
    Provider,
    Reversibility,
    Risk,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import (
    LOOK,
    dig,
    ends_in_an_observation,
    ends_in_an_outcome,
    outcome_of,
    quoted,
    refused,
    unknown,
)
from rollback_portal.sdk.shared.phone_numbers import LOOKS, dialled

MOST_NUMBERS = 50
LONGEST_TEXT, LONGEST_SPOKEN = 1600, 600  # characters; Twilio takes no more in one text, and nobody listens longer
UNSEEN = "Whether somebody was texted or called before cannot be told apart. Look at Twilio's log."
NUMBERS = Parameter("to", "To", kind="list", help="Numbers with their country, such as +49 170 1234567.")
REPORT = Parameter("report_to", "Where it reports", required=False, help="A web address that hears what became of it.")
TEXT = Action(
    name="text",
    title="Send a text",
    parameters=(NUMBERS, Parameter("text", "Text", help="At most 1600 characters; each 160 are paid for."), REPORT),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="A text cannot be called back. Send a correction.",
    usual_seconds=2,
    gives_up_seconds=60,
    settle_seconds=1,
    parts_of="to",
    reversibility=Reversibility.NEVER,
)
CALL = replace(
    TEXT,
    name="call",
    title="Call and say something",
    parameters=(NUMBERS, Parameter("text", "What is said", help="Read out twice, in English."), REPORT),
    undo="A call cannot be taken back.",
)


class Twilio(Provider):
    """One Twilio account with a number to call from."""

    slug = "twilio"
    name = NAME
    default_base_url = API.default_base_url
    settings = (
        Field("account_sid", "Account SID", placeholder="AC…"),
        Field(
            "sender",
            "Sender",
            help="A number of this account that can text and call. A messaging service (MG…) only texts.",
            placeholder="+15005550006",
        ),
    )
    credentials = (Field("auth_token", "Auth token", help="It also proves that reports come from Twilio."),)
    account_settings = ("account_sid",)
    actions = (TEXT, CALL)
    hook = webhooks.TwilioHook("X-Twilio-Signature", "sha1", (), (), secret="auth_token")  # noqa: S106
    roles = ("phone",)
    support = "https://help.twilio.com"

    def problems(self, call: Call) -> Sequence[str]:
        """Name numbers that nobody can dial, and refuse what is too long, besides what every provider checks."""
        return super().problems(call) or _undiallable(call) + _too_long(call)

    def check(self, access: Access) -> list[Finding]:
        """Sign in, and look whether the account and its number can text and call; do neither."""
        return preflight.findings(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say that it cannot be seen. While a plan is made nobody was called yet, and that is not worth a warning."""
        if not sending:
            return Observation(Seen.OTHER, "Nobody has been texted or called yet.")
        return Observation(Seen.UNREADABLE, UNSEEN)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Text or call one number."""
        given = [call.part] if call.part else call.parameters["to"]
        if len(given) != 1:
            return refused("One request reaches one number. Nothing was sent.")
        number, sender = dialled(given[0]), access.settings.get("sender", "").strip()
        form = {"To": number, **_sender(sender), **_content(call)}
        if report_to := call.parameters.get("report_to"):
            form["StatusCallback"] = report_to
        path = f"{account(access)}/{'Calls' if call.action == CALL.name else 'Messages'}.json"
        answer = API.change(access, sending, "POST", path, form=form)
        doing = f"{'call' if call.action == CALL.name else 'text'} {number}"
        if not answer.ok:
            ended = outcome_of(answer, doing, API.said(access, answer))
            return replace(ended, message=f"{ended.message} {ADVICE.get(code_of(answer) or 0, '')}".strip())
        sid = dig(answer.json(), "sid")
        if not isinstance(sid, str) or not sid:
            return unknown(f"{NAME} answered {answer.status}, but did not say what it does. {LOOK}", answer)
        text = f"{NAME} has taken the order to {doing}."
        return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status, evidence={"id": quoted(sid)})

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Take Twilio's word that it has the order; whether somebody answers, its reports tell."""
        text = f"{NAME} has taken the order. Whether it arrives, its log tells."
        return Verification(Proof.SATISFIED, text, (("done", text),))

    def arrival(self, told: Mapping[str, Any]) -> Arrival | None:
        """Return what a report says about a text or call."""
        return webhooks.arrival(told)

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return ("Who was texted or called stays told.",)

    def link(self, access: Access, call: Call) -> str:
        """Return the log of texts or calls."""
        log = "calls" if call.action == CALL.name else "messages"
        return "" if access.base_url not in ("", self.default_base_url) else f"https://console.twilio.com/monitor/{log}"


def _sender(sender: str) -> dict[str, str]:
    return {"MessagingServiceSid": sender} if sender.startswith("MG") else {"From": dialled(sender) or sender}


def _content(call: Call) -> dict[str, str]:
    said = call.parameters["text"]
    if call.action == TEXT.name:
        return {"Body": said}
    spoken = f'<Say language="en-US">{escape(said)}</Say>'
    return {"Twiml": f'<Response><Pause length="1"/>{spoken}<Pause length="2"/>{spoken}</Response>'}


def _undiallable(call: Call) -> list[str]:
    numbers = call.parameters["to"]
    if not numbers or len(numbers) > MOST_NUMBERS:
        return [f"“to” must hold 1 to {MOST_NUMBERS} numbers."]
    wrong = [one for one in [*numbers, *filter(None, [call.part])] if not dialled(one)]
    return [f"“{quoted(one)}” cannot be dialled. {LOOKS}" for one in dict.fromkeys(wrong)]


def _too_long(call: Call) -> list[str]:
    most = LONGEST_SPOKEN if call.action == CALL.name else LONGEST_TEXT
    return [f"“text” has more than {most} characters."] if len(call.parameters["text"]) > most else []
