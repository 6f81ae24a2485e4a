"""Connections for tests that only need to know which provider fills which role."""

from __future__ import annotations

from apps.deployments.models import Environment, EnvironmentConnection
from apps.providers.models import Connection


def connect(environment: Environment, **providers_by_role: str) -> None:
    """Bind a connection without settings to each role."""
    organisation = environment.organisation
    for role, provider in providers_by_role.items():
        connection, _ = Connection.objects.get_or_create(organisation=organisation, name=provider, provider=provider)
        EnvironmentConnection.objects.create(
            organisation=organisation, environment=environment, role=role, connection=connection
        )
