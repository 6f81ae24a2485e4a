"""Simulated endpoints for texts and calls, which are accepted or rejected immediately and delivered later."""

import base64
import hmac
import re
import uuid
from email.utils import formatdate
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

ROUTES = Routes()
ACCOUNT_PATH = "/2010-04-01/Accounts/{account}"
E164_RE = re.compile(r"\+[1-9][0-9]{6,14}")
TOLL_FREE_RE = re.compile(r"\+18(00|33|44|55|66|77|88)")
DELIVERY_DELAY_SECONDS = 5
AUTHENTICATION_FAILED = 20003
NOT_FOUND = 20404
URL_REQUIRED = 21205
INVALID_RECIPIENT = 21211
BODY_REQUIRED = 21602
RECIPIENT_UNSUBSCRIBED = 21610
TOLL_FREE_UNVERIFIED = 30032
LONG_CODE_UNREGISTERED = 30034
TRIAL_TEMPLATE_REQUIRED = 572006
ERROR_MESSAGES = {
    AUTHENTICATION_FAILED: "Authenticate",
    INVALID_RECIPIENT: "The 'To' number {to} is not a valid phone number.",
    BODY_REQUIRED: "Message body is required.",
    URL_REQUIRED: "Url parameter is required.",
    21606: "The 'From' phone number provided is not a valid phone number for this account.",
    21210: "The source phone number provided is not yet verified for your account.",
    21408: "Permission to send an SMS has not been enabled for the region indicated by the 'To' number: {to}.",
    21215: "Account not authorized to call {to}. Perhaps you need to enable some international permissions.",
    21608: "The number {to} is unverified. Trial accounts cannot send messages to unverified numbers.",
    21219: "The number {to} is unverified. Trial accounts may only make calls to verified numbers.",
    RECIPIENT_UNSUBSCRIBED: "Attempt to send to unsubscribed recipient",
    TRIAL_TEMPLATE_REQUIRED: "Invalid template name. Trial accounts can only use predefined SMS templates.",
}


@ROUTES.add("GET", f"{ACCOUNT_PATH}.json")
def get_account(world: World, request: Request, account: str) -> Response:
    account_state = _authenticate(world, request, account)
    account_type = "Trial" if world.settings("twilio")["trial"] else "Full"
    return json_response(
        200, {"sid": account, "friendly_name": account_state["name"], "status": "active", "type": account_type}
    )


@ROUTES.add("GET", f"{ACCOUNT_PATH}/IncomingPhoneNumbers.json")
def list_phone_numbers(world: World, request: Request, account: str) -> Response:
    """List the account's numbers that match the `PhoneNumber` filter, or all of them if there is no filter."""
    account_state = _authenticate(world, request, account)
    numbers = _list_numbers(world, account_state)
    capabilities = {"voice": True, "sms": True, "mms": False, "fax": False}
    matches = [
        {"phone_number": number, "capabilities": capabilities}
        for number in numbers
        if request.query_param("PhoneNumber", number) == number  # without the parameter, every number matches
    ]
    return json_response(200, {"incoming_phone_numbers": matches, "page": 0, "page_size": 50})


@ROUTES.add("POST", f"{ACCOUNT_PATH}/Messages.json")
def create_message(world: World, request: Request, account: str) -> Response:
    """Queue an SMS, or reject it with the error code that Twilio would return."""
    account_state = _authenticate(world, request, account)
    form = request.form()
    _validate_numbers(world, account_state, form, sender_error=21606, region_error=21408, trial_error=21608)
    if form["To"] in world.settings("twilio")["stopped"]:
        raise _api_error(400, RECIPIENT_UNSUBSCRIBED, form["To"])
    if not form.get("Body"):
        raise _api_error(400, BODY_REQUIRED, form["To"])
    if world.settings("twilio")["trial"]:  # a trial account can only send templates, not its own text
        raise _api_error(400, TRIAL_TEMPLATE_REQUIRED, form["To"])
    sender = form.get("From", account_state["number"])
    return _queue_delivery(
        world, request, sid_prefix="SM", resource={"from": sender, "to": form["To"], "body": form["Body"]}
    )


@ROUTES.add("POST", f"{ACCOUNT_PATH}/Calls.json")
def create_call(world: World, request: Request, account: str) -> Response:
    """Start a call that speaks the given TwiML."""
    account_state = _authenticate(world, request, account)
    form = request.form()
    # The numbers are Twilio's error codes for calls.
    _validate_numbers(world, account_state, form, sender_error=21210, region_error=21215, trial_error=21219)
    if not form.get("Twiml") and not form.get("Url"):
        raise _api_error(400, URL_REQUIRED, form["To"])
    return _queue_delivery(
        world,
        request,
        sid_prefix="CA",
        resource={"from": account_state["number"], "to": form["To"]},
        twiml=form.get("Twiml", ""),
    )


@ROUTES.add("GET", f"{ACCOUNT_PATH}/Messages/{{sid}}.json", f"{ACCOUNT_PATH}/Calls/{{sid}}.json")
def get_message_or_call(world: World, request: Request, account: str, sid: str) -> Response:
    """Return a message or call with its current status."""
    _authenticate(world, request, account)
    delivery = world.state("twilio")["orders"].get(sid)  # "orders" holds the queued texts and calls
    if delivery is None:
        raise _api_error(404, NOT_FOUND, sid)
    resource = delivery["shown"]  # the fields that the API returns
    age_seconds = world.now() - delivery["at"]
    if age_seconds < DELIVERY_DELAY_SECONDS:
        return json_response(200, {**resource, "status": "queued"})
    if delivery.get("error_code"):
        return json_response(200, {**resource, "status": "undelivered", "error_code": delivery["error_code"]})
    is_sms = sid.startswith("SM")
    return json_response(200, {**resource, "status": "delivered" if is_sms else "completed"})


def build_status_callback(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: return the form and signature that Twilio would send for this status and URL."""
    delivery = world.state("twilio")["orders"][params["sid"]]  # "orders" holds the queued texts and calls
    kind = "Message" if params["sid"].startswith("SM") else "Call"
    resource = delivery["shown"]  # the message or call as the API returns it
    form = {f"{kind}Sid": params["sid"], f"{kind}Status": params["status"], "To": resource["to"]}
    if delivery.get("error_code"):
        form |= {"MessageStatus": "undelivered", "ErrorCode": str(delivery["error_code"])}

    account_state = world.state("twilio")["accounts"][resource["account_sid"]]
    # Twilio signs the callback URL followed by the sorted form fields.
    callback_url = params["address"]
    signed_text = callback_url + "".join(name + form[name] for name in sorted(form))
    digest = hmac.new(account_state["token"].encode(), signed_text.encode(), "sha1").digest()
    return {"form": form, "signature": base64.b64encode(digest).decode()}


def _queue_delivery(
    world: World, request: Request, sid_prefix: str, resource: dict[str, Any], twiml: str = ""
) -> Response:
    """Store a queued SMS (SID prefix "SM") or call ("CA"), and return Twilio's response."""
    is_sms = sid_prefix == "SM"
    sid = f"{sid_prefix}{uuid.uuid4().hex}"
    account_sid = request.path.split("/")[3]  # /2010-04-01/Accounts/<account>/…
    resource = {"sid": sid, "account_sid": account_sid, "status": "queued", **resource}
    delivery = {
        "at": world.now(),
        "shown": resource,  # what the API returns
        "said": twiml,  # what a call speaks
        "report_to": request.form().get("StatusCallback", ""),
        "error_code": _get_registration_error(world, resource) if is_sms else None,
    }
    world.state("twilio")["orders"][sid] = delivery
    request.record_effect("text" if is_sms else "call", sid=sid, to=resource["to"])
    return json_response(201, {**resource, "date_created": formatdate(world.now())})


def _get_registration_error(world: World, message: dict[str, Any]) -> int | None:
    """Return the error with which an SMS from an unregistered +1 number fails after Twilio has accepted it."""
    if world.settings("twilio").get("registered", True):
        return None
    is_within_north_america = message["from"].startswith("+1") and message["to"].startswith("+1")
    if not is_within_north_america:
        return None
    return TOLL_FREE_UNVERIFIED if TOLL_FREE_RE.match(message["from"]) else LONG_CODE_UNREGISTERED


def _list_numbers(world: World, account_state: dict[str, Any]) -> list[str]:
    return [account_state["number"], *world.settings("twilio").get("extra_numbers", [])]


def _authenticate(world: World, request: Request, account_sid: str) -> dict[str, object]:
    account_state: dict[str, Any] | None = world.state("twilio")["accounts"].get(account_sid)
    if account_state is not None:
        credentials = f"{account_sid}:{account_state['token']}"
        encoded_credentials = base64.b64encode(credentials.encode()).decode()
        if request.headers.get("authorization") == f"Basic {encoded_credentials}":
            return account_state
    raise _api_error(401, AUTHENTICATION_FAILED, recipient="")


def _validate_numbers(
    world: World,
    account_state: dict[str, Any],
    form: dict[str, str],
    *,
    sender_error: int,
    region_error: int,
    trial_error: int,
) -> None:
    """Reject an unusable sender or recipient. The `*_error` codes differ between texts and calls."""
    recipient = form.get("To", "")
    settings = world.settings("twilio")
    if not E164_RE.fullmatch(recipient):
        raise _api_error(400, INVALID_RECIPIENT, recipient)
    if form.get("From", account_state["number"]) not in _list_numbers(world, account_state):
        raise _api_error(400, sender_error, recipient)
    blocked_country_codes = settings["countries_off"]
    if any(recipient.startswith(prefix) for prefix in blocked_country_codes):
        raise _api_error(400, region_error, recipient)
    if settings["trial"] and recipient not in settings["verified"]:
        raise _api_error(400, trial_error, recipient)


def _api_error(status: int, code: int, recipient: str) -> HttpError:
    message = ERROR_MESSAGES.get(code, "The requested resource was not found").format(to=recipient)
    docs_url = f"https://www.twilio.com/docs/errors/{code}"
    return HttpError(json_response(status, {"code": code, "message": message, "more_info": docs_url, "status": status}))
