"""Publishes to a topic on an ntfy server: https://docs.ntfy.sh/publish/."""

from __future__ import annotations

import json
import secrets
from dataclasses import dataclass, field
from datetime import UTC, datetime, time, timedelta
from urllib.parse import urlsplit

from django import forms
from django.utils import timezone

from apps.notifications.push_apps.base import (
    AppSubscription,
    PushApp,
    PushMessage,
    Quota,
    Urgency,
    fetch_usage,
    get_public_ports,
)
from rollback_portal.sdk.http_client import Request, Response
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shortening import shorten_text

PUBLIC_HOST = "ntfy.sh"
RESERVED_MESSAGES = 100  # of its 250 a day; clearing an answered page takes one too
QUOTA_ERROR_CODE = 42908
MAX_TEXT_LENGTH = 1000  # of up to four bytes each; ntfy takes 4,096 bytes as an attachment
PRIORITIES = {Urgency.QUIET: 2, Urgency.NORMAL: 3, Urgency.URGENT: 5, Urgency.PAGE: 5}


class NtfyForm(forms.Form):
    server = forms.CharField(
        label="Server",
        max_length=100,
        initial="https://ntfy.sh",
        help_text=(
            "The portal creates a secret topic there. The server's operator can read your notifications. "
            "Without a paid plan, ntfy.sh takes 250 messages a day for all of this portal's users together. "
            f"The last {RESERVED_MESSAGES} are kept for pages and urgent messages, and the rest then go by email."
        ),
        widget=forms.URLInput,
    )
    token = forms.RegexField(
        r"^tk_[-_A-Za-z0-9]+$",
        label="Access token",
        max_length=100,
        required=False,
        strip=True,
        help_text="For a paid plan, or a server that requires signing in. It needs write access to rollback-* topics.",
        error_messages={"invalid": "Enter an ntfy access token, which starts with tk_."},
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )

    def clean_server(self) -> str:
        server: str = self.cleaned_data["server"].rstrip("/")
        try:
            egress_policy.parse_host_and_port(server)
            if urlsplit(server).path or "?" in server:
                raise forms.ValidationError("Enter only the server's address, without a topic or a path.")
            egress_policy.validate_url(server, public_ports=get_public_ports(server))
        except egress_policy.AddressNotAllowedError as error:
            raise forms.ValidationError(f"{error} A public server must use HTTPS on port 443.") from None
        return server


@dataclass(frozen=True)
class Ntfy(PushApp):
    """Users cannot choose the topic, because on an open server anyone who guesses it can acknowledge their pages."""

    form_class = NtfyForm

    server: str
    token: str = field(repr=False)
    topic: str = field(repr=False, default_factory=lambda: f"rollback-{secrets.token_hex(16)}")

    @property
    def name(self) -> str:
        return f"ntfy ({urlsplit(self.server).hostname})"

    @property
    def subscription(self) -> AppSubscription:
        server = urlsplit(self.server)
        return AppSubscription(
            {"Server": self.server, "Topic": self.topic},
            f"ntfy://{server.netloc}/{self.topic}{'' if server.scheme == 'https' else '?secure=false'}",
            "Let the app override Do Not Disturb. On Android, also turn on “Keep alerting for highest priority”.",
        )

    def build_publish_request(self, message: PushMessage) -> Request:
        payload = {
            "topic": self.topic,
            "sequence_id": message.id,  # a retry replaces the earlier notification
            "title": message.title,
            "message": shorten_text(message.text, MAX_TEXT_LENGTH),
            "priority": PRIORITIES[message.urgency],
            "click": message.url,
            "actions": [{"action": "view", "label": message.url_label, "url": message.url, "clear": True}],
        }
        return self._build_request("POST", "/", json.dumps(payload, ensure_ascii=False).encode())

    def build_silence_request(self, message_id: str) -> Request:
        return self._build_request("PUT", f"/{self.topic}/{message_id}/clear", b"")

    def is_accepted(self, body: object) -> bool:
        return dig(body, "event") in ("message", "message_clear")

    def get_error(self, body: object) -> str:
        # Any user can enter a server, so do not show them what another kind of service replied.
        return str(dig(body, "error") or "") if dig(body, "code") and dig(body, "http") else ""

    def fetch_quota(self) -> Quota | None:
        if urlsplit(self.server).hostname != PUBLIC_HOST:
            return None
        account = fetch_usage(self._build_request("GET", "/v1/account", b""))
        # Without a paid tier, messages count against the sending address, with or without a token.
        if dig(account, "limits", "basis") != "ip":
            return None
        remaining = dig(account, "stats", "messages_remaining")
        return Quota(remaining, RESERVED_MESSAGES, _get_next_reset()) if isinstance(remaining, int) else None

    def parse_quota_reset(self, response: Response) -> datetime | None:
        return _get_next_reset() if dig(response.json_or_none(), "code") == QUOTA_ERROR_CODE else None

    def _build_request(self, method: str, path: str, body: bytes) -> Request:
        headers = {"Content-Type": "application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        return Request(self.name, method, self.server + path, headers, body, secrets=(self.topic, self.token))


def _get_next_reset() -> datetime:
    """Return the next midnight UTC. A server does not report when its counters reset, and this is the default."""
    return datetime.combine(timezone.now().astimezone(UTC).date() + timedelta(days=1), time(), UTC)
