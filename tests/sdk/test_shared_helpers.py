"""Plugins can use the post-only chat base class and the token cache."""

import time
import uuid

import pytest

from rollback_portal import sdk
from rollback_portal.sdk.shared.oauth_tokens import discard_cached_token, get_cached_token
from rollback_portal.sdk.shared.post_only_chat import Destination, PostOnlyChat

CONNECTION = sdk.ConnectionConfig("https://acme.example", {}, {})


class ChatWithoutDestination(PostOnlyChat):
    slug, name, max_message_length = "acme", "Acme", 100

    def escape_text(self, text):
        return text

    def escape_url(self, url):
        return url

    def send_text(self, access, text, attempt):
        return sdk.Outcome(sdk.OutcomeKind.SUCCEEDED, "Posted.")


class Chat(ChatWithoutDestination):
    def fetch_destination(self, access):
        return Destination("Operations", "C1")


def test_chat_reports_its_destination():
    assert Chat().check_connection(CONNECTION) == [
        sdk.Finding("ok", "Connected to “Operations”.", "sign-in", names={"id": "C1"})
    ]
    assert Chat().discover_resources(CONNECTION) == [sdk.DiscoveredResource("Operations")]


def test_chat_needs_a_destination():
    with pytest.raises(TypeError, match="fetch_destination"):
        ChatWithoutDestination()


def test_token_can_be_fetched_as_a_plain_tuple():
    cache_key = str(uuid.uuid4())
    assert get_cached_token(cache_key, lambda: ("first", time.time() + 3600)) == "first"
    assert get_cached_token(cache_key, lambda: ("second", time.time() + 3600)) == "first"
    discard_cached_token(cache_key)
