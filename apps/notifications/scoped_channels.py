"""Finds the chat, email or paging connections for an environment, a service or an organisation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, runtime_checkable
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.permissions import get_scope
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import EnvironmentConnection
from apps.providers.models import Connection
from apps.timeline.isolation.foreign_keys import OrganisationRow

CHAT_ROLE = "chat"


@runtime_checkable
class MultiEnvironmentSubject(Protocol):
    """A subject, such as an incident, that affects other environments besides its primary one."""

    def list_additional_environment_ids(self) -> list[UUID]: ...


def find_connection(role: str, subject: object, organisation_id: UUID) -> Connection | None:
    """Return the first connection with this role in the scope of `subject`, or None."""
    return next(iter(list_connections(role, subject, organisation_id)), None)


def list_connections(role: str, subject: object, organisation_id: UUID) -> list[Connection]:
    """Return the connections with this role in the environment, service or organisation of `subject`, or a fallback."""
    scope = get_scope(subject)
    lookup = "environment" if scope.environment else "environment__service" if scope.service else "organisation"
    scope_id = scope.environment or scope.service or organisation_id
    connections = _fetch_connections(role, organisation_id, scope_id, lookup=lookup)
    if connections or not scope:  # an empty scope has already searched the whole organisation
        return connections

    if isinstance(subject, MultiEnvironmentSubject):
        return list_additional_connections(role, subject)
    # Anything else falls back to the organisation's connection with this role, if there is exactly one.
    # A second row is enough to make it ambiguous.
    candidates = _fetch_connections(role, organisation_id, organisation_id, lookup="organisation", limit=2)
    return candidates if len(candidates) == 1 else []


@compiled_query
def _fetch_connections(
    role: str, organisation_id: UUID, scope_id: UUID, *, lookup: str, limit: int | None = None
) -> QuerySet[Connection]:
    links = EnvironmentConnection.objects.filter(organisation_id=organisation_id, role=role, **{lookup: scope_id})
    return Connection.objects.filter(pk__in=links.values("connection")).order_by("pk")[:limit]


def list_additional_connections(role: str, subject: MultiEnvironmentSubject) -> list[Connection]:
    """Return the connections with this role in the subject's additional environments."""
    return _list_environment_connections(role, subject.list_additional_environment_ids())


def list_run_connections(role: str, subject: OrganisationRow, *environment_ids: UUID | None) -> list[Connection]:
    """Return the distinct connections with this role in the given environments, then those of `subject`."""
    other_ids = [pk for pk in environment_ids if pk is not None and pk != get_scope(subject).environment]
    connections = _list_environment_connections(role, other_ids)
    return list(dict.fromkeys(connections + list_connections(role, subject, subject.organisation_id)))


def _list_environment_connections(role: str, environment_ids: Sequence[UUID]) -> list[Connection]:
    if not environment_ids:
        return []
    links = EnvironmentConnection.objects.filter(environment__in=environment_ids, role=role)
    return list(Connection.objects.filter(pk__in=links.values("connection")).order_by("pk"))
