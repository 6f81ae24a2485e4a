"""Explains why a notification rule no longer sends anything."""

from __future__ import annotations

from apps.communications.models import Route


def get_route_warning(route: Route) -> str:
    """Return a warning if the rule refers to something that was removed or archived, or else ""."""
    if route.connection.removed_at:
        return "Its connection was removed, so this rule cannot send updates."
    if route.service and route.service.archived_at:
        return "Its service is archived, so this rule matches no new incident."
    if route.client and route.client.retired:
        return "Its client was removed from the client list, so this rule matches no new incident."
    return ""
