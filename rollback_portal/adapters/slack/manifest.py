"""The Slack app manifest. `manifest.json` is the Socket Mode variant, which needs no URLs."""

from __future__ import annotations

import json
from pathlib import Path
from urllib.parse import quote

from rollback_portal.sdk.capabilities.app_manifest import AppManifest

MANIFEST_PATH = Path(__file__).with_name("manifest.json")
CREATE_APP_URL = "https://api.slack.com/apps?new_app=1&manifest_json="
SOCKET_MODE_INSTRUCTIONS = (
    "The manifest sets up the app's command, shortcut and scopes for Socket Mode, which needs an app-level token. "
    "To use HTTP instead, save the connection without that token and copy the manifest from its page."
)
HTTP_INSTRUCTIONS = (
    "Paste this manifest under App Manifest in the Slack app's settings, then reinstall the app. Slack must be able "
    "to reach the webhook URL, and the connection needs the app's signing secret."
)


def build_manifest(webhook_url: str) -> AppManifest:
    """Return the manifest with `webhook_url` as every request URL or, without one, for Socket Mode."""
    manifest = json.loads(MANIFEST_PATH.read_text(encoding="utf-8"))
    if webhook_url:
        manifest["settings"]["socket_mode_enabled"] = False
        manifest["settings"]["interactivity"]["request_url"] = webhook_url
        for command in manifest["features"]["slash_commands"]:
            command["url"] = webhook_url
    compact_json = json.dumps(manifest, separators=(",", ":"))
    return AppManifest(
        content=json.dumps(manifest, indent=2),
        instructions=HTTP_INSTRUCTIONS if webhook_url else SOCKET_MODE_INSTRUCTIONS,
        create_url=CREATE_APP_URL + quote(compact_json, safe=""),
    )
