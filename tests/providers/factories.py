"""Connection factory. It uses `lifecycle.add_connection` so that credentials are encrypted."""

from __future__ import annotations

from typing import Any

import factory
from factory.django import DjangoModelFactory

from apps.providers.connections import credential_release, credentials, destinations, lifecycle
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory


class ConnectionFactory(DjangoModelFactory):
    """An unchecked connection: ConnectionFactory(organisation=…, simulators=…, provider="upstash").

    With `simulators`, it defaults to the account of the provider's simulator.
    """

    class Meta:
        model = Connection

    organisation = factory.SubFactory(OrganisationFactory)
    name = factory.Sequence(lambda number: f"Account {number}")
    provider = "vercel"

    @classmethod
    def _create(cls, model: type[Connection], *args: Any, **kwargs: Any) -> Connection:
        simulators: Simulators | None = kwargs.pop("simulators", None)
        if simulators:
            account = simulators.account(kwargs["provider"])
            kwargs.setdefault("base_url", simulators.get_url(kwargs["provider"]))
            kwargs.setdefault("settings", account["settings"])
            kwargs.setdefault("credentials", account["credentials"])
        if kwargs["provider"] == "vercel":
            kwargs.setdefault("settings", {"project_id": "prj_1"})
            kwargs.setdefault("credentials", {"token": "a-token"})
        return lifecycle.add_connection(kwargs.pop("organisation"), by=SYSTEM, **kwargs)


def redirect_connection(connection: Connection, **fields: Any) -> None:
    """Point a connection and its credentials elsewhere, without a new version, as if its server had been swapped."""
    Connection.objects.filter(pk=connection.pk).update(**fields)
    connection.refresh_from_db()
    credential_release.bind(connection, destinations.get_current(connection, credentials.read_credentials(connection)))
