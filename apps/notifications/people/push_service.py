"""Sends Web Push notifications through the push service of a device's browser."""

from __future__ import annotations

import json
from email.utils import parseaddr
from time import time
from urllib.parse import urlsplit

from django.conf import settings

from apps.notifications.models import Device, Notification
from apps.notifications.people import devices, web_push
from apps.notifications.people.messages import get_receipt_path, get_tracking_url
from apps.notifications.people.preferences import is_in_quiet_hours
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import AttemptContext, Outcome, OutcomeKind
from rollback_portal.sdk.shortening import shorten_text

TTL_SECONDS = 3600  # retention for an offline device; any later is too late
MAX_BODY_LENGTH = 600  # characters, up to four bytes each
MAX_RESPONSE_BYTES = 16 * 1024
MAX_ERROR_LENGTH = 200
DEVICE_GONE_MESSAGE = "The push subscription for {device} is no longer valid. Re-enable notifications on that device."
RETRYABLE_STATUSES = frozenset({408, 425, 429})


def send_push(notification: Notification, device: Device, url: str, attempt: AttemptContext) -> Outcome:
    """Make one delivery attempt. A retry replaces the earlier notification on the device.

    Deactivates the device if the push service reports that its subscription is gone.
    """
    host = urlsplit(device.endpoint).hostname or ""
    is_silent = not notification.urgent and notification.person is not None and is_in_quiet_hours(notification.person)
    headers = {
        "Content-Type": "application/octet-stream",
        "Content-Encoding": "aes128gcm",
        "Authorization": web_push.build_vapid_header(
            device.endpoint, settings.SECRET_KEY, contact=_get_vapid_contact(), now=time()
        ),
        "TTL": str(TTL_SECONDS),
        "Urgency": "normal" if is_silent else "high",
        "Topic": (notification.approval_request_id or notification.pk).hex,  # replaces an undelivered message
    }
    body = web_push.encrypt(_build_payload(notification, url, is_silent), device.public_key, device.secret)
    request = http_client.Request(
        host,
        "POST",
        device.endpoint,
        headers,
        body,
        secrets=(device.endpoint,),  # the URL's path is the subscription's token, so keep it out of messages
        display_path="/…",
    )
    limits = http_client.Limits(
        attempt.deadline_seconds, MAX_RESPONSE_BYTES, truncate=True, public_ports=devices.ALLOWED_PORTS
    )
    try:
        response = http_client.send(request, limits, permit=attempt.permit)
    except http_client.NotSentError as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error))
    except http_client.ResponseLostError as error:
        return Outcome(OutcomeKind.AMBIGUOUS, str(error))
    return _handle_response(response, device)


def _handle_response(response: http_client.Response, device: Device) -> Outcome:
    """Map the push service's response to an outcome. On 404 or 410, also deactivate the device."""
    if response.ok:
        return Outcome(OutcomeKind.SUCCEEDED, f"Accepted by {response.name}.", response.status)
    if response.status in (404, 410):
        devices.deactivate_device(device, by=SYSTEM, reason="the browser's push subscription is no longer valid.")
        return Outcome(OutcomeKind.REJECTED, DEVICE_GONE_MESSAGE.format(device=device.name), response.status)

    error_text = response.body.decode("utf-8", "replace")[:MAX_ERROR_LENGTH].strip()
    error_suffix = f": {error_text}" if error_text else ""
    message = f"{response.name} returned {response.status}{error_suffix}."
    if response.status in RETRYABLE_STATUSES or response.status >= 500:
        retry_after = response.headers.get("retry-after", "")
        retry_seconds = float(retry_after) if retry_after.isascii() and retry_after.isdigit() else None
        return Outcome(OutcomeKind.RETRY_LATER, message, response.status, retry_seconds)
    return Outcome(
        OutcomeKind.REJECTED, f"{message} Disable and re-enable notifications on the device.", response.status
    )


def _build_payload(notification: Notification, url: str, is_silent: bool) -> bytes:
    """Build the JSON payload for the service worker, including the path for its display receipt."""
    payload = {
        "title": notification.subject or notification.text.partition("\n")[0],
        "body": shorten_text(notification.text, MAX_BODY_LENGTH),
        "url": url or get_tracking_url(notification),
        "receipt": get_receipt_path(notification),
        "tag": str(notification.approval_request_id or notification.pk),
        "silent": is_silent,
    }
    return json.dumps(payload, ensure_ascii=False).encode()


def _get_vapid_contact() -> str:
    """Return the operator contact that push services require, which must be an https: or mailto: URL."""
    if settings.SECURE:
        return settings.BASE_URL
    _name, address = parseaddr(settings.DEFAULT_FROM_EMAIL)
    return f"mailto:{address}"
