"""List the channels that the app sees, those first in which it is already."""

from __future__ import annotations

from collections.abc import Sequence

from apps.providers.adapters.slack.client import ask
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.discovery import MOST_PLACES, Place
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.outcomes import dig


def places(access: Access) -> Sequence[Place]:
    """Return the public channels. Raises ProviderError."""
    query: Query = {"limit": MOST_PLACES, "exclude_archived": "true", "types": "public_channel"}
    channels = dig(ask(access, "conversations.list", query), "channels") or []
    known = [one for one in channels if isinstance(dig(one, "id"), str)]
    known.sort(key=lambda one: (not dig(one, "is_member"), str(dig(one, "name"))))
    return [Place(f"#{dig(one, 'name')}", {"channel": str(dig(one, "id"))}, belongs_to=_joined(one)) for one in known]


def _joined(channel: object) -> str:
    return "" if dig(channel, "is_member") else "invite the app there first"
