"""The Slack app manifest grants exactly what the adapter uses, and is shown with the installation's URLs."""

import json
import re

from django.urls import reverse

from apps.providers.connections import webhooks
from rollback_portal.adapters.slack import interactions, manifest
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.providers.factories import ConnectionFactory

METHOD_RE = re.compile(r'"(?:/api/)?((?:apps|auth|chat|conversations|files|pins|reactions|team|users|views)\.[\w.]+)"')
HISTORY_SCOPES = {"channels:history", "groups:history", "im:history"}
# Bot scopes for public channels, private channels and direct messages, from docs.slack.dev/reference/methods.
SCOPES_BY_METHOD = {
    "apps.connections.open": set(),  # uses the app-level token
    "auth.test": set(),
    "chat.getPermalink": set(),
    "chat.postEphemeral": {"chat:write"},
    "chat.postMessage": {"chat:write"},
    "chat.update": {"chat:write"},
    "conversations.create": {"channels:manage", "groups:write"},
    "conversations.history": HISTORY_SCOPES,
    "conversations.info": {"channels:read", "groups:read"},
    "conversations.invite": {"channels:manage", "groups:write"},
    "conversations.list": {"channels:read", "groups:read"},
    "conversations.open": {"im:write"},
    "conversations.replies": HISTORY_SCOPES,
    "users.info": {"users:read", "users:read.email"},
    "views.open": set(),
    "views.update": set(),
}


def test_manifest_scopes_match_the_methods_that_the_adapter_calls():
    sources = [path.read_text() for path in manifest.MANIFEST_PATH.parent.glob("*.py")]
    assert {method for source in sources for method in METHOD_RE.findall(source)} == SCOPES_BY_METHOD.keys()
    content = json.loads(manifest.build_manifest("").content)
    assert set(content["oauth_config"]["scopes"]["bot"]) == {"commands"}.union(*SCOPES_BY_METHOD.values())
    assert content["features"]["shortcuts"][0]["callback_id"] == interactions.ADD_TO_TIMELINE_SHORTCUT


def test_manifest_has_webhook_url_unless_socket_mode_is_used(db, client):
    admin = PersonFactory(roles=["admin"])
    headers = TokenFactory(person=admin).header
    client.force_login(admin.user)
    for extra_credentials in ({}, {"app_token": "xapp-secret"}):
        connection = ConnectionFactory(
            organisation=admin.organisation,
            provider="slack",
            settings={"channel": "C123"},
            credentials={"bot_token": "xoxb-secret", **extra_credentials},
        )
        response = client.get(f"/api/v1/connections/{connection.pk}/manifest", headers=headers)
        content = json.loads(response.json()["content"])
        url = None if extra_credentials else webhooks.get_webhook_url(connection)
        assert content["settings"]["socket_mode_enabled"] is (url is None)
        assert content["settings"]["interactivity"].get("request_url") == url
        assert content["features"]["slash_commands"][0].get("url") == url
        assert b"-secret" not in response.content
        assert b"slash_commands" in client.get(reverse("providers:connection", args=[connection.pk])).content
