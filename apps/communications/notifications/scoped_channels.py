"""Finds the chat, email or paging connections for an environment, a service or an organisation."""

from __future__ import annotations

from typing import Any

from apps.accounts.scopes import get_scope
from apps.deployments.models import EnvironmentConnection
from apps.incidents.models import Incident
from apps.providers.models import Connection


def find_connection(role: str, subject: Any, organisation_id: Any) -> Connection | None:
    """Return the first connection with this role in the scope of `subject`, or None."""
    return next(iter(list_connections(role, subject, organisation_id)), None)


def list_connections(role: str, subject: Any, organisation_id: Any) -> list[Connection]:
    """Return the connections with this role in the environment, service or organisation of `subject`.

    If there are none and the organisation has exactly one, fall back to it. Incidents have no fallback: they use only
    their environment's connections.
    """
    environment_links = EnvironmentConnection.objects.filter(organisation_id=organisation_id, role=role)
    scope = get_scope(subject)
    scoped_links = environment_links.filter(environment__service=scope.service) if scope.service else environment_links
    if scope.environment:
        scoped_links = environment_links.filter(environment=scope.environment)
    connections = list(Connection.objects.filter(pk__in=scoped_links.values("connection")).order_by("pk"))
    if connections or not scope or isinstance(subject, Incident):
        return connections
    candidates = list(Connection.objects.filter(pk__in=environment_links.values("connection"))[:2])
    return candidates if len(candidates) == 1 else []
