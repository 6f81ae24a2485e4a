"""Finds the notification rules (routes) that apply to an incident."""

from __future__ import annotations

from collections.abc import Hashable
from uuid import UUID

from django.db.models import Q

from apps.accounts.permissions import FULL_VISIBILITY
from apps.incidents.impact import copy_for_viewer, get_affected_services
from apps.incidents.models import Incident
from apps.notifications.audiences import EXTERNAL_AUDIENCES, is_internal_channel
from apps.providers.models import Connection
from apps.status_pages.models import Route
from apps.status_pages.updates.posting import list_receiving_audiences
from apps.timeline.models import Visibility


def list_eligible_routes(incident: Incident, audience: str) -> list[Route]:
    """Return the notification rules (routes) that may receive the incident's updates for this audience."""
    unrestricted_incident = copy_for_viewer(incident, FULL_VISIBILITY)  # with all of its affected environments
    services = get_affected_services(unrestricted_incident)
    clients = incident.affected.exclude(client=None).values("client")
    routes = Route.objects.select_related("connection").filter(
        Q(service=None) | Q(service__in=services),
        Q(client=None) | Q(client__in=clients),
        organisation_id=incident.organisation_id,
        audience__in=list_receiving_audiences(audience),
        retired_at=None,
    )
    applicable_routes = [
        route
        for route in routes
        if (incident.externally_visible or not route.customer_visible_only)
        and (route.audience in EXTERNAL_AUDIENCES or is_internal_channel(route.connection))
    ]
    return _drop_repeated(applicable_routes)


def has_eligible_route(incident: Incident, connection: Connection) -> bool:
    """Return whether any notification rule may send the incident's updates through the connection."""
    return any(route.connection_id == connection.pk for route in list_eligible_routes(incident, Visibility.PUBLIC))


def _drop_repeated(routes: list[Route]) -> list[Route]:
    """Notify a destination once: if several services have notification rules for it, keep only the first service's."""
    service_id_by_destination: dict[Hashable, UUID] = {}
    distinct_routes = []
    for route in routes:
        if route.service_id:  # rules for all services are always kept
            destination = (route.connection_id, route.timing, route.client_id, frozenset(route.recipients))
            first_service_id = service_id_by_destination.setdefault(destination, route.service_id)
            if route.service_id != first_service_id:
                continue
        distinct_routes.append(route)
    return distinct_routes
