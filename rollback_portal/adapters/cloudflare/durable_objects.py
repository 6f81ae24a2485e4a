"""Active Durable Objects keep their code after a deployment, unless it requests an immediate update."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from rollback_portal.sdk.api_client import require_timestamp
from rollback_portal.sdk.outcomes import dig

DEFAULT_UPDATE_DELAY = timedelta(minutes=5)
# The API does not return a deployment's update strategy, so the portal ends its own deployments' messages with this.
IMMEDIATE_UPDATE_MARKER = "[code_update_strategy=immediate]"
RESTART_WARNING = (
    "Active Durable Objects restart immediately, interrupting their requests and WebSockets. Any containers keep their "
    "current image; to restore it, run “wrangler deploy” from the earlier commit."
)
DEFERRED_UPDATE_MESSAGE = "Active Durable Objects may run the replaced version for 5 minutes after a deployment."


def are_defined_in(version: Mapping[str, Any]) -> bool:
    """Return True if a Worker version has Durable Object classes of its own."""
    resources = version["resources"]
    runtime = resources.get("script_runtime") or {}
    exports = runtime.get("exports") or {}
    is_exported = any(export["type"] == "durable-object" for export in exports.values())
    own_bindings = [binding for binding in resources.get("bindings") or () if not binding.get("script_name")]
    is_bound = any(binding["type"] == "durable_object_namespace" for binding in own_bindings)
    return is_exported or is_bound or bool(runtime.get("migration_tag"))


def may_defer_update(deployment: Mapping[str, Any], now: datetime) -> bool:
    """Return True if a deployment is within the default delay, and is not known to be immediate."""
    message = dig(deployment, "annotations", "workers/message") or ""
    age = now - require_timestamp(deployment["created_on"], "Cloudflare")
    return age < DEFAULT_UPDATE_DELAY and not message.endswith(IMMEDIATE_UPDATE_MARKER)
