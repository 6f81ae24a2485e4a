"""What tells people in a place: the chat, the mail and the pager of an environment, a service or an organisation."""

from __future__ import annotations

from typing import Any

from apps.accounts.scopes import place_of
from apps.deployments.models import EnvironmentConnection
from apps.incidents.models import Incident
from apps.providers.models import Connection


def connection_of(role: str, about: Any, organisation_id: Any) -> Connection | None:
    """Return the first of what has this role where `about` is."""
    return next(iter(connections_of(role, about, organisation_id)), None)


def connections_of(role: str, about: Any, organisation_id: Any) -> list[Connection]:
    """Return what has this role in the environment of `about`, or in all of its service or organisation.

    Where nothing has, the organisation's only one does, except for an incident: that is told in its environment only.
    """
    uses, place = EnvironmentConnection.objects.filter(organisation_id=organisation_id, role=role), place_of(about)
    there = uses.filter(environment__service=place.service) if place.service else uses
    if place.environment:
        there = uses.filter(environment=place.environment)
    found = list(Connection.objects.filter(pk__in=there.values("connection")).order_by("pk"))
    if found or not place or isinstance(about, Incident):
        return found
    every = list(Connection.objects.filter(pk__in=uses.values("connection"))[:2])
    return every if len(every) == 1 else []
