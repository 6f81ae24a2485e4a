"""Simulated endpoints for texts and calls, which are accepted or rejected immediately and delivered later."""

import base64
import hmac
import re
import uuid
from email.utils import formatdate
from typing import Any

from apps.providers.simulation.messages import HttpError, Request, Response, json_response
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

ROUTES = Routes()
ACCOUNT_PATH = "/2010-04-01/Accounts/{account}"
E164_RE = re.compile(r"\+[1-9][0-9]{6,14}")
TOLL_FREE_RE = re.compile(r"\+18(00|33|44|55|66|77|88)")
DELIVERY_DELAY_SECONDS = 5
ERROR_MESSAGES = {
    20003: "Authenticate",
    21211: "The 'To' number {to} is not a valid phone number.",
    21602: "Message body is required.",
    21205: "Url parameter is required.",
    21606: "The 'From' phone number provided is not a valid phone number for this account.",
    21210: "The source phone number provided is not yet verified for your account.",
    21408: "Permission to send an SMS has not been enabled for the region indicated by the 'To' number: {to}.",
    21215: "Account not authorized to call {to}. Perhaps you need to enable some international permissions.",
    21608: "The number {to} is unverified. Trial accounts cannot send messages to unverified numbers.",
    21219: "The number {to} is unverified. Trial accounts may only make calls to verified numbers.",
    21610: "Attempt to send to unsubscribed recipient",
    572006: "Invalid template name. Trial accounts can only use predefined SMS templates.",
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
    """List the account's numbers that match the `PhoneNumber` filter."""
    numbers = _list_numbers(world, _authenticate(world, request, account))
    capabilities = {"voice": True, "sms": True, "mms": False, "fax": False}
    matches = [
        {"phone_number": number, "capabilities": capabilities}
        for number in numbers
        if request.query_param("PhoneNumber", number) == number
    ]
    return json_response(200, {"incoming_phone_numbers": matches, "page": 0, "page_size": 50})


@ROUTES.add("POST", f"{ACCOUNT_PATH}/Messages.json")
def create_message(world: World, request: Request, account: str) -> Response:
    account_state, form = _authenticate(world, request, account), request.form()
    _validate_numbers(world, account_state, form, sender_error=21606, region_error=21408, trial_error=21608)
    if form["To"] in world.settings("twilio")["stopped"]:
        raise _api_error(400, 21610, form["To"])
    if not form.get("Body"):
        raise _api_error(400, 21602, form["To"])
    if world.settings("twilio")["trial"]:
        raise _api_error(400, 572006, form["To"])
    sender = form.get("From", account_state["number"])
    return _queue_delivery(world, request, "SM", {"from": sender, "to": form["To"], "body": form["Body"]})


@ROUTES.add("POST", f"{ACCOUNT_PATH}/Calls.json")
def create_call(world: World, request: Request, account: str) -> Response:
    """Start a call that speaks the given TwiML."""
    account_state, form = _authenticate(world, request, account), request.form()
    _validate_numbers(world, account_state, form, sender_error=21210, region_error=21215, trial_error=21219)
    if not form.get("Twiml") and not form.get("Url"):
        raise _api_error(400, 21205, form["To"])
    return _queue_delivery(
        world, request, "CA", {"from": account_state["number"], "to": form["To"]}, twiml=form.get("Twiml", "")
    )


@ROUTES.add("GET", f"{ACCOUNT_PATH}/Messages/{{sid}}.json", f"{ACCOUNT_PATH}/Calls/{{sid}}.json")
def get_message_or_call(world: World, request: Request, account: str, sid: str) -> Response:
    """Return a message or call with its current status."""
    _authenticate(world, request, account)
    delivery = world.state("twilio")["orders"].get(sid)
    if delivery is None:
        raise _api_error(404, 20404, sid)
    if world.now() - delivery["at"] < DELIVERY_DELAY_SECONDS:
        return json_response(200, {**delivery["shown"], "status": "queued"})
    if delivery.get("error_code"):
        return json_response(200, {**delivery["shown"], "status": "undelivered", "error_code": delivery["error_code"]})
    return json_response(200, {**delivery["shown"], "status": "delivered" if sid.startswith("SM") else "completed"})


def build_status_callback(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: return the form and signature that Twilio would send for this status and URL."""
    delivery = world.state("twilio")["orders"][params["sid"]]
    kind = "Message" if params["sid"].startswith("SM") else "Call"
    form = {f"{kind}Sid": params["sid"], f"{kind}Status": params["status"], "To": delivery["shown"]["to"]}
    if delivery.get("error_code"):
        form |= {"MessageStatus": "undelivered", "ErrorCode": str(delivery["error_code"])}
    account_state = world.state("twilio")["accounts"][delivery["shown"]["account_sid"]]
    signed_text = params["address"] + "".join(name + form[name] for name in sorted(form))
    signature = base64.b64encode(
        hmac.new(account_state["token"].encode(), signed_text.encode(), "sha1").digest()
    ).decode()
    return {"form": form, "signature": signature}


def _queue_delivery(
    world: World, request: Request, sid_prefix: str, resource: dict[str, Any], twiml: str = ""
) -> Response:
    sid = f"{sid_prefix}{uuid.uuid4().hex}"
    account_sid = request.path.split("/")[3]
    resource = {"sid": sid, "account_sid": account_sid, "status": "queued", **resource}
    delivery = {
        "at": world.now(),
        "shown": resource,
        "said": twiml,
        "report_to": request.form().get("StatusCallback", ""),
        "error_code": _get_registration_error(world, resource) if sid_prefix == "SM" else None,
    }
    world.state("twilio")["orders"][sid] = delivery
    request.record_effect("text" if sid_prefix == "SM" else "call", sid=sid, to=resource["to"])
    return json_response(201, {**resource, "date_created": formatdate(world.now())})


def _get_registration_error(world: World, message: dict[str, Any]) -> int | None:
    """Return the error with which an SMS from an unregistered +1 number fails after Twilio has accepted it."""
    if world.settings("twilio").get("registered", True) or not message["from"][:2] == message["to"][:2] == "+1":
        return None
    return 30032 if TOLL_FREE_RE.match(message["from"]) else 30034


def _list_numbers(world: World, account_state: dict[str, Any]) -> list[str]:
    return [account_state["number"], *world.settings("twilio").get("extra_numbers", [])]


def _authenticate(world: World, request: Request, account_sid: str) -> dict[str, object]:
    account_state: dict[str, Any] | None = world.state("twilio")["accounts"].get(account_sid)
    encoded_credentials = (
        base64.b64encode(f"{account_sid}:{account_state['token']}".encode()).decode() if account_state else ""
    )
    if account_state is None or request.headers.get("authorization") != f"Basic {encoded_credentials}":
        raise _api_error(401, 20003, "")
    return account_state


def _validate_numbers(
    world: World,
    account_state: dict[str, Any],
    form: dict[str, str],
    *,
    sender_error: int,
    region_error: int,
    trial_error: int,
) -> None:
    recipient, settings = form.get("To", ""), world.settings("twilio")
    if not E164_RE.fullmatch(recipient):
        raise _api_error(400, 21211, recipient)
    if form.get("From", account_state["number"]) not in _list_numbers(world, account_state):
        raise _api_error(400, sender_error, recipient)
    if any(recipient.startswith(prefix) for prefix in settings["countries_off"]):
        raise _api_error(400, region_error, recipient)
    if settings["trial"] and recipient not in settings["verified"]:
        raise _api_error(400, trial_error, recipient)


def _api_error(status: int, code: int, recipient: str) -> HttpError:
    message = ERROR_MESSAGES.get(code, "The requested resource was not found").format(to=recipient)
    docs_url = f"https://www.twilio.com/docs/errors/{code}"
    return HttpError(json_response(status, {"code": code, "message": message, "more_info": docs_url, "status": status}))
