"""Posts audit log anchors to the URLs in ANCHOR_WEBHOOKS, subject to the usual egress policy."""

from __future__ import annotations

from urllib.parse import urlsplit

from apps.core.periodic_tasks import periodic_task
from apps.timeline.anchors import TICK_SECONDS, DeliveryError, deliver_pending_anchors
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.url_settings import has_credentials

LIMITS = http_client.Limits(total_seconds=10, max_bytes=65536, truncate=True)


@periodic_task("deliver anchor webhooks", interval_seconds=TICK_SECONDS)
def deliver_anchors() -> int:
    """Send each webhook its pending anchors and return the number accepted."""
    return deliver_pending_anchors(_post_anchor)


def _post_anchor(url: str, body: bytes) -> None:
    """Post one audit log anchor. Raises unless the response is 2xx; the error names only the host, not the full URL."""
    if has_credentials(url):
        raise DeliveryError("ANCHOR_WEBHOOKS supports no user name or password. Put a token in the path or query.")
    parts = urlsplit(url)
    name = f"Webhook {parts.hostname}"
    # The path and query may contain a token, so redact them unless they are trivial, such as "/".
    secrets = tuple(url_part for url_part in (parts.path, parts.query) if len(url_part) > 1)
    headers = {"Content-Type": "application/json"}
    try:
        response = http_client.send(
            http_client.Request(name, "POST", url, headers, body, secrets, display_path="anchor"), LIMITS
        )
    except ProviderError as error:
        raise DeliveryError(str(error)) from None
    if not response.ok:
        raise DeliveryError(f"{name} returned HTTP {response.status}.")
