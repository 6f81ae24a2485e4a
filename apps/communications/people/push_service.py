"""Hand a notification to the push service of a device's browser, which brings it to the device."""

from __future__ import annotations

import json
from time import time
from urllib.parse import urlsplit

from django.conf import settings

from apps.communications.models import Device, Notice
from apps.communications.people import devices, web_push
from apps.communications.people.messages import address_of, receipt_of
from apps.communications.people.preferences import is_quiet
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import Outcome, OutcomeKind, Sending

KEEPS_SECONDS = 3600  # that the service keeps it for a device that is off; later it would be too late anyway
LONGEST_TEXT = 600  # characters, of which each may take four bytes
GONE = "{device} takes no notifications any more. Switch them on again there."
WAIT = frozenset({408, 425, 429})


def push(notice: Notice, device: Device, sending: Sending) -> Outcome:
    """Send once. A device that its browser no longer knows is ended. Repeated, it takes the first one's place there."""
    host = urlsplit(device.endpoint).hostname or ""
    quiet = not notice.rings and is_quiet(notice.person)
    headers = {
        "Content-Type": "application/octet-stream",
        "Content-Encoding": "aes128gcm",
        "Authorization": web_push.signature(device.endpoint, settings.SECRET_KEY, contact=_contact(), now=time()),
        "TTL": str(KEEPS_SECONDS),
        "Urgency": "normal" if quiet else "high",
        "Topic": (notice.question_id or notice.pk).hex,  # takes the place of what the device has not got yet
    }
    body = web_push.encrypt(_content(notice, quiet), device.public_key, device.secret)
    request = http_client.Request(host, "POST", device.endpoint, headers, body, secrets=(device.endpoint,), shown="/…")
    limits = http_client.Limits(sending.deadline_seconds, 16 * 1024, cut=True, public_ports=devices.PORTS)
    try:
        answer = http_client.send(request, limits, permit=sending.permit)
    except http_client.NotSent as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error))
    except http_client.Lost as error:
        return Outcome(OutcomeKind.AMBIGUOUS, str(error))
    return _ended(answer, device)


def _ended(answer: http_client.Answer, device: Device) -> Outcome:
    if answer.ok:
        return Outcome(OutcomeKind.SUCCEEDED, f"{answer.name} took it.", answer.status)
    if answer.status in (404, 410):
        devices.end(device, by=SYSTEM, because="its browser has switched them off.")
        return Outcome(OutcomeKind.REJECTED, GONE.format(device=device.name), answer.status)
    said = answer.body.decode("utf-8", "replace")[:200].strip()
    message = f"{answer.name} answered {answer.status}{f': {said}' if said else ''}."
    if answer.status in WAIT or answer.status >= 500:
        after = answer.headers.get("retry-after", "")
        seconds = float(after) if after.isascii() and after.isdigit() else None
        return Outcome(OutcomeKind.RETRY_LATER, message, answer.status, seconds)
    return Outcome(OutcomeKind.REJECTED, f"{message} Switch notifications off and on again there.", answer.status)


def _content(notice: Notice, quiet: bool) -> bytes:
    """Return what the service worker shows, and where it says that it has."""
    said = {
        "title": notice.subject or notice.text.partition("\n")[0],
        "body": notice.text[:LONGEST_TEXT],
        "url": address_of(notice),
        "receipt": receipt_of(notice),
        "tag": str(notice.question_id or notice.pk),
        "silent": quiet,
    }
    return json.dumps(said, ensure_ascii=False).encode()


def _contact() -> str:
    """Return whom a push service can tell that something is wrong: they insist on an address."""
    return settings.BASE_URL if settings.SECURE else f"mailto:{settings.DEFAULT_FROM_EMAIL}"
