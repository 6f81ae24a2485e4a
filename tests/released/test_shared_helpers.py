"""Plugins can use `rollback_portal.sdk.shared` as each released version defined it."""

import time
import uuid

import pytest

from rollback_portal import sdk
from rollback_portal.sdk.shared import migration_tables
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


class OldChat(ChatWithoutDestination):
    """Written for version 0.9.0."""

    def fetch_destination_name(self, access):
        return "Operations"


class NewChat(ChatWithoutDestination):
    """Written for version 0.10.0."""

    def fetch_destination(self, access):
        return Destination("Operations", "C1")


class OldMixin:
    @staticmethod
    def fetch_destination_name(access):
        return "Operations"


class ChatWithOldMixin(OldMixin, ChatWithoutDestination):
    pass


@pytest.mark.parametrize(("chat_class", "names"), [(OldChat, {}), (ChatWithOldMixin, {}), (NewChat, {"id": "C1"})])
def test_portal_calls_either_destination_method(chat_class, names):
    chat = chat_class()
    assert chat.check_connection(CONNECTION) == [
        sdk.Finding("ok", "Connected to “Operations”.", "sign-in", names=names)
    ]
    assert chat.discover_resources(CONNECTION) == [sdk.DiscoveredResource("Operations")]
    assert chat.fetch_destination_name(CONNECTION) == "Operations"


def test_super_follows_a_chain_that_mixes_the_destination_methods():
    class Old(NewChat):
        def fetch_destination_name(self, access):
            return f"{super().fetch_destination_name(access)} old"

    class New(Old):
        def fetch_destination(self, access):
            return Destination(f"{super().fetch_destination(access).name} new", "C2")

    assert Old().fetch_destination(CONNECTION).name == "Operations old"
    assert New().fetch_destination_name(CONNECTION) == "Operations old new"


def test_chat_needs_one_of_the_destination_methods():
    with pytest.raises(TypeError, match="fetch_destination"):
        ChatWithoutDestination()


def test_token_can_be_fetched_as_a_plain_tuple():
    cache_key = str(uuid.uuid4())
    assert get_cached_token(cache_key, lambda: ("first", time.time() + 3600)) == "first"
    assert get_cached_token(cache_key, lambda: ("second", time.time() + 3600)) == "first"
    discard_cached_token(cache_key)


@pytest.mark.parametrize(
    ("table", "has_dirty_column", "name", "refused_entries"),
    [
        ("schema_migrations", True, "golang-migrate", ["1.5", "3"]),
        ("knex_migrations", False, "Knex", ["1.5", "3"]),
        ("flyway_schema_history", False, "Flyway", ["1.5"]),
    ],
)
def test_strict_migration_tool_lists_refused_entries(table, has_dirty_column, name, refused_entries):
    tool = migration_tables.find_strict_tool(table, has_dirty_column=has_dirty_column)
    assert (tool.name, tool.list_refused_entries(["1", "2"], ["1.5", "3"])) == (name, refused_entries)


@pytest.mark.parametrize("table", ["schema_migrations", "django_migrations"])
def test_tolerant_migration_tool_is_not_strict(table):
    assert migration_tables.find_strict_tool(table, has_dirty_column=False) is None
