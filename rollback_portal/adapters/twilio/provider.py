"""Twilio adapter: pages users by SMS and voice call. Approvals are given in the portal, never by phone."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from xml.sax.saxutils import escape, quoteattr

from rollback_portal.adapters.twilio import preflight, webhooks
from rollback_portal.adapters.twilio.client import API, DISPLAY_NAME, get_account_path
from rollback_portal.sdk.capabilities.inbound_events import MessageReceipt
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
    OutcomeKind,
    Parameter,
    Provider,
    Reversibility,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    always_returns_observation,
    always_returns_outcome,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.shared.phone_numbers import PHONE_NUMBER_FORMAT_HINT, normalise_phone_number

from .client import append_advice

MAX_RECIPIENTS = 50
MAX_TEXT_LENGTH, MAX_SPOKEN_LENGTH = 1600, 600  # Twilio's limit per text; a practical limit for speech
UNOBSERVABLE_MESSAGE = "Could not determine whether the SMS or call was already sent. Check the Twilio logs."
RECIPIENTS_PARAMETER = Parameter(
    "to", "To", kind="list", help="Phone numbers with country code, such as +49 170 1234567."
)
CALLBACK_PARAMETER = Parameter(
    "status_callback_url",
    "Status callback URL",
    required=False,
    help="Twilio sends delivery status updates to this URL.",
    value_format=ValueFormat.URL,
)
TEXT = Action(
    name="text",
    title="Send an SMS",
    parameters=(
        RECIPIENTS_PARAMETER,
        Parameter(
            "text",
            "Text",
            help="Up to 1600 characters. Billed per 160-character segment.",
            value_format=ValueFormat.MESSAGE,
        ),
        CALLBACK_PARAMETER,
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="An SMS cannot be recalled. Send a correction.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=1,
    parts_of="to",
    reversibility=Reversibility.NEVER,
)
CALL = replace(
    TEXT,
    name="call",
    title="Make a voice call",
    parameters=(
        RECIPIENTS_PARAMETER,
        Parameter("text", "Spoken message", help="Read aloud twice, in English.", value_format=ValueFormat.MESSAGE),
        CALLBACK_PARAMETER,
        Parameter(
            "acknowledgement_url",
            "Acknowledgement URL",
            required=False,
            help="Asks the recipient to press 1. Twilio posts the key to this URL, which must return TwiML.",
            value_format=ValueFormat.URL,
        ),
    ),
    undo="Calls cannot be undone.",
)


class Twilio(Provider):
    """Adapter for one Twilio account and its sender number."""

    slug = "twilio"
    name = DISPLAY_NAME
    default_base_url = API.default_base_url
    settings = (
        Field("account_sid", "Account SID", placeholder="AC…"),
        Field(
            "sender",
            "Sender",
            help="A number on this account that supports SMS and voice. A Messaging Service (MG…) supports SMS only.",
            placeholder="+15005550006",
        ),
    )
    credentials = (
        Field(
            "auth_token",
            "Auth token",
            help="Also used to verify status callbacks from Twilio.",
            source="Twilio Console → Account Info.",
            scope="The token has no scopes. It grants full access to the account.",
        ),
    )
    account_settings = ("account_sid",)
    actions = (TEXT, CALL)
    hook = webhooks.TwilioHook("X-Twilio-Signature", "sha1", (), (), secret="auth_token")  # noqa: S106
    roles = ("phone",)
    support = "https://help.twilio.com"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation to reject invalid phone numbers and text that is too long."""
        if errors := super().validate_action(call):
            return errors
        return _validate_recipients(call) + _validate_text_length(call)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check that the account and sender can text and call, without doing either."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report that the portal cannot look up whether a text or call was sent."""
        if not attempt:  # planning: nothing was sent yet, and an unreadable state would warn approvers needlessly
            return Observation(ObservedState.OTHER, "No SMS or call has been sent yet.")
        return Observation(ObservedState.UNREADABLE, UNOBSERVABLE_MESSAGE)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Text or call one number. A step with several recipients calls this once per number, given in `call.part`."""
        recipients = [call.part] if call.part else call.parameters["to"]
        if len(recipients) != 1:
            return rejected_outcome("Each request must have exactly one recipient. Nothing was sent.")
        number = normalise_phone_number(recipients[0])
        sender = access.settings.get("sender", "").strip()
        form = {"To": number, **_build_sender_fields(sender), **_build_content_fields(call)}
        if callback_url := call.parameters.get("status_callback_url"):
            form["StatusCallback"] = callback_url

        is_voice_call = call.action == CALL.name
        resource = "Calls" if is_voice_call else "Messages"
        path = f"{get_account_path(access)}/{resource}.json"
        response = API.mutate(access, attempt, "POST", path, form=form)

        operation = f"call {number}" if is_voice_call else f"text {number}"
        if not response.ok:
            outcome = classify_error_response(response, operation, API.extract_error_text(access, response))
            return replace(outcome, message=append_advice(outcome.message, response))
        sid = dig(response.json(), "sid")
        if not isinstance(sid, str) or not sid:
            return ambiguous_outcome(
                f"{DISPLAY_NAME} returned {response.status}, but no message or call SID. {UNKNOWN_EFFECT_MESSAGE}",
                response,
            )
        text = f"{DISPLAY_NAME} accepted the request to {operation}."
        return Outcome(OutcomeKind.SUCCEEDED, text, status=response.status, evidence={"id": sanitise_text(sid)})

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Treat acceptance by Twilio as success. Delivery is reported later by status callbacks."""
        text = f"{DISPLAY_NAME} accepted the request. See the Twilio logs for delivery status."
        return Verification(VerificationStatus.SATISFIED, text, (("done", text),))

    def arrival(self, payload: Mapping[str, object]) -> MessageReceipt | None:
        """Return the delivery result from a status callback."""
        return webhooks.parse_delivery_result(payload)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the effects that undoing a rollback does not revert."""
        return ("SMS messages and calls cannot be recalled.",)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the console URL of the message or call log, or "" if the connection has a custom base URL."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        log_name = "calls" if call.action == CALL.name else "messages"
        return f"https://console.twilio.com/monitor/{log_name}"


def _build_sender_fields(sender: str) -> dict[str, str]:
    if sender.startswith("MG"):  # a Messaging Service SID
        return {"MessagingServiceSid": sender}
    return {"From": normalise_phone_number(sender) or sender}


def _build_content_fields(call: ActionCall) -> dict[str, str]:
    """Return the form field with the SMS text, or with a TwiML script that reads the text aloud twice."""
    text = call.parameters["text"]
    if call.action == TEXT.name:
        return {"Body": text}
    acknowledgement_url = call.parameters.get("acknowledgement_url")
    if acknowledgement_url:
        text += " Press 1 to acknowledge."
    say_element = f'<Say language="en-US">{escape(text)}</Say>'
    script = f'<Pause length="1"/>{say_element}<Pause length="2"/>{say_element}'
    if acknowledgement_url:
        script = f'<Gather action={quoteattr(acknowledgement_url)} numDigits="1" timeout="10">{script}</Gather>'
    return {"Twiml": f"<Response>{script}</Response>"}


def _validate_recipients(call: ActionCall) -> list[str]:
    numbers = call.parameters["to"]
    if not numbers or len(numbers) > MAX_RECIPIENTS:
        return [f"“to” must contain 1 to {MAX_RECIPIENTS} phone numbers."]
    if call.part:  # the single recipient of this request
        numbers = [*numbers, call.part]
    invalid_numbers = [number for number in numbers if not normalise_phone_number(number)]
    return [
        f"Invalid phone number “{sanitise_text(number)}”. {PHONE_NUMBER_FORMAT_HINT}"
        for number in dict.fromkeys(invalid_numbers)
    ]


def _validate_text_length(call: ActionCall) -> list[str]:
    max_length = MAX_SPOKEN_LENGTH if call.action == CALL.name else MAX_TEXT_LENGTH
    return [f"“text” must be at most {max_length} characters."] if len(call.parameters["text"]) > max_length else []
