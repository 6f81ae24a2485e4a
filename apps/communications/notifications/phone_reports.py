"""Take in what became of texts and calls: a call that nobody answered has reached nobody."""

from __future__ import annotations

from typing import Any

from apps.communications.models import Notice
from apps.communications.notifications import delivery
from apps.providers import registry
from apps.providers.models import Connection
from apps.timeline.clock import database_now
from rollback_portal.sdk.capabilities.inbound_events import Tracing


def hear(sender: Any, *, connection: Connection, told: dict[str, Any], **more: Any) -> None:
    """Keep that a text has arrived or a call was answered, or why not."""
    provider = registry.provider(connection.provider)
    arrival = provider.arrival(told) if isinstance(provider, Tracing) else None
    if arrival is None or not arrival.name:
        return
    if arrival.arrived:
        rows = Notice.objects.filter(connection=connection, external_reference=arrival.name, shown_at=None)
        rows.update(shown_at=database_now())
    else:
        delivery.take_back(connection, arrival.name, arrival.why)
