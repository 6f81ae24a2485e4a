"""Sends messages through Pushover: https://pushover.net/api."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from urllib.parse import urlencode

from django import forms
from django.utils import timezone

from apps.notifications.push_apps.base import PushApp, PushMessage, Quota, Urgency, fetch_usage
from rollback_portal.sdk.http_client import Request, Response
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shortening import shorten_text

API_URL = "https://api.pushover.net/1"
RESERVED_MESSAGES = 500  # of an account's monthly quota
MAX_TEXT_LENGTH = 1024
RETRY_SECONDS = 60
EXPIRY_SECONDS = 15 * 60  # the interval of the portal's own repeats, so that they do not overlap
PRIORITIES = {Urgency.QUIET: -1, Urgency.NORMAL: 0, Urgency.URGENT: 1, Urgency.PAGE: 2}


def _build_key_field(label: str, help_text: str) -> forms.RegexField:
    return forms.RegexField(
        r"^[A-Za-z0-9]{30}$",
        label=label,
        strip=True,
        help_text=help_text,
        error_messages={"invalid": "Enter the 30 letters and digits that Pushover shows."},
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )


class PushoverForm(forms.Form):
    user_key = _build_key_field("User key", "Shown on your Pushover dashboard. Pushover can read your notifications.")
    token = _build_key_field(
        "API token",
        "Create an application on the dashboard to get one. A team can share it. Its account can send 10,000 messages "
        f"a month for free. The last {RESERVED_MESSAGES} are kept for pages and urgent messages, and the rest then go "
        "by email.",
    )


@dataclass(frozen=True)
class Pushover(PushApp):
    """A page has emergency priority, which Pushover repeats until it is acknowledged, is cancelled or expires."""

    form_class = PushoverForm
    max_concurrent_requests = 2
    retryable_client_errors = ()  # Pushover blocks an address that keeps causing them

    user_key: str = field(repr=False)
    token: str = field(repr=False)

    @property
    def name(self) -> str:
        return "Pushover"

    def build_publish_request(self, message: PushMessage) -> Request:
        parameters: dict[str, str | int] = {
            "user": self.user_key,
            "title": message.title,
            "message": shorten_text(message.text, MAX_TEXT_LENGTH),
            "priority": PRIORITIES[message.urgency],
            "url": message.url,
            "url_title": message.url_label,
        }
        if message.urgency is Urgency.PAGE:
            parameters |= {"retry": RETRY_SECONDS, "expire": EXPIRY_SECONDS, "tags": message.id}
            if message.callback_url:
                parameters["callback"] = message.callback_url
        return self._build_request("/messages.json", parameters)

    def build_silence_request(self, message_id: str) -> Request:
        # Unlike a receipt, the tag also covers an attempt whose response was lost.
        return self._build_request(f"/receipts/cancel_by_tag/{message_id}.json", {})

    def is_accepted(self, body: object) -> bool:
        return bool(dig(body, "status") == 1)

    def get_error(self, body: object) -> str:
        return str(dig(body, "errors", 0) or "")

    def fetch_quota(self) -> Quota | None:
        url = f"{API_URL}/apps/limits.json?{urlencode({'token': self.token})}"
        limits = fetch_usage(Request(self.name, "GET", url, {}, secrets=(self.token,)))
        remaining = dig(limits, "remaining")
        if not isinstance(remaining, int):
            return None
        return Quota(remaining, RESERVED_MESSAGES, _parse_reset_time(dig(limits, "reset")))

    def parse_quota_reset(self, response: Response) -> datetime | None:
        if response.status != HTTPStatus.TOO_MANY_REQUESTS:
            return None
        return _parse_reset_time(response.headers.get("x-limit-app-reset"))

    def _build_request(self, path: str, parameters: dict[str, str | int]) -> Request:
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        body = urlencode({"token": self.token, **parameters}).encode()
        return Request(self.name, "POST", API_URL + path, headers, body, secrets=(self.user_key, self.token))


def _parse_reset_time(timestamp: object) -> datetime:
    """Parse a Unix time. Without one, return the first of next month, when Pushover resets every quota."""
    if re.fullmatch(r"[0-9]{10}", str(timestamp)):
        return datetime.fromtimestamp(int(str(timestamp)), UTC)
    next_month = timezone.now().astimezone(UTC).replace(day=1) + timedelta(days=31)
    return datetime(next_month.year, next_month.month, 1, tzinfo=UTC)
