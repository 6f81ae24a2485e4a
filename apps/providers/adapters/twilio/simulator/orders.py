"""Texts and calls: taken or refused at once, and told about later."""

import base64
import hmac
import re
import uuid
from email.utils import formatdate
from typing import Any

from apps.providers.simulation.messages import Refused, Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

ROUTES = Routes()
THERE = "/2010-04-01/Accounts/{account}"
E164 = re.compile(r"\+[1-9][0-9]{6,14}")
LATE_SECONDS = 5
SAID = {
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
}


@ROUTES.add("GET", f"{THERE}.json")
def account(world: World, request: Request, account: str) -> Response:
    """The account itself."""
    own = _account(world, request, account)
    kind = "Trial" if world.settings("twilio")["trial"] else "Full"
    return answer(200, {"sid": account, "friendly_name": own["name"], "status": "active", "type": kind})


@ROUTES.add("GET", f"{THERE}/IncomingPhoneNumbers.json")
def numbers(world: World, request: Request, account: str) -> Response:
    """The numbers of the account that match."""
    number = _account(world, request, account)["number"]
    able = {"voice": True, "sms": True, "mms": False, "fax": False}
    found = [{"phone_number": number, "capabilities": able}] if request.first("PhoneNumber", number) == number else []
    return answer(200, {"incoming_phone_numbers": found, "page": 0, "page_size": 50})


@ROUTES.add("POST", f"{THERE}/Messages.json")
def text(world: World, request: Request, account: str) -> Response:
    """A text."""
    own, form = _account(world, request, account), request.form()
    _judge(world, own, form, sender=21606, region=21408, trial=21608)
    if form["To"] in world.settings("twilio")["stopped"]:
        raise _refused(400, 21610, form["To"])
    if not form.get("Body"):
        raise _refused(400, 21602, form["To"])
    return _taken(world, request, "SM", {"from": own["number"], "to": form["To"], "body": form["Body"]})


@ROUTES.add("POST", f"{THERE}/Calls.json")
def call(world: World, request: Request, account: str) -> Response:
    """A call that says what its TwiML has."""
    own, form = _account(world, request, account), request.form()
    _judge(world, own, form, sender=21210, region=21215, trial=21219)
    if not form.get("Twiml") and not form.get("Url"):
        raise _refused(400, 21205, form["To"])
    return _taken(world, request, "CA", {"from": own["number"], "to": form["To"]}, said=form.get("Twiml", ""))


@ROUTES.add("GET", f"{THERE}/Messages/{{sid}}.json", f"{THERE}/Calls/{{sid}}.json")
def show(world: World, request: Request, account: str, sid: str) -> Response:
    """A text or a call, and how it stands."""
    _account(world, request, account)
    kept = world.state("twilio")["orders"].get(sid)
    if kept is None:
        raise _refused(404, 20404, sid)
    late = world.now() - kept["at"] < LATE_SECONDS
    status = "queued" if late else "delivered" if sid.startswith("SM") else "completed"
    return answer(200, {**kept["shown"], "status": status})


def report(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """What Twilio sends to an address when an order stands so, with its signature."""
    kept = world.state("twilio")["orders"][order["sid"]]
    kind = "Message" if order["sid"].startswith("SM") else "Call"
    form = {f"{kind}Sid": order["sid"], f"{kind}Status": order["status"], "To": kept["shown"]["to"]}
    own = world.state("twilio")["accounts"][kept["shown"]["account_sid"]]
    told = order["address"] + "".join(name + form[name] for name in sorted(form))
    signature = base64.b64encode(hmac.new(own["token"].encode(), told.encode(), "sha1").digest()).decode()
    return {"form": form, "signature": signature}


def _taken(world: World, request: Request, kind: str, shown: dict[str, Any], said: str = "") -> Response:
    sid = f"{kind}{uuid.uuid4().hex}"
    account = request.path.split("/")[3]
    shown = {"sid": sid, "account_sid": account, "status": "queued", **shown}
    kept = {"at": world.now(), "shown": shown, "said": said, "report_to": request.form().get("StatusCallback", "")}
    world.state("twilio")["orders"][sid] = kept
    request.effect("text" if kind == "SM" else "call", sid=sid, to=shown["to"])
    return answer(201, {**shown, "date_created": formatdate(world.now())})


def _account(world: World, request: Request, account: str) -> dict[str, Any]:
    found: dict[str, Any] | None = world.state("twilio")["accounts"].get(account)
    pair = base64.b64encode(f"{account}:{found['token']}".encode()).decode() if found else ""
    if found is None or request.headers.get("authorization") != f"Basic {pair}":
        raise _refused(401, 20003, "")
    return found


def _judge(world: World, own: dict[str, Any], form: dict[str, str], *, sender: int, region: int, trial: int) -> None:
    to, settings = form.get("To", ""), world.settings("twilio")
    if not E164.fullmatch(to):
        raise _refused(400, 21211, to)
    if form.get("From", own["number"]) != own["number"]:
        raise _refused(400, sender, to)
    if any(to.startswith(prefix) for prefix in settings["countries_off"]):
        raise _refused(400, region, to)
    if settings["trial"] and to not in settings["verified"]:
        raise _refused(400, trial, to)


def _refused(status: int, code: int, to: str) -> Refused:
    said = SAID.get(code, "The requested resource was not found").format(to=to)
    more = f"https://www.twilio.com/docs/errors/{code}"
    return Refused(answer(status, {"code": code, "message": said, "more_info": more, "status": status}))
