"""What production reaches: the accounts, projects and databases that its connections act on, now or once.

Protection hangs on this and not on what an environment, a service or a connection is called.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from django.db.models import OuterRef, Subquery

from apps.approvals.rules.matching import is_production
from apps.deployments.connection_roles import ONLY_TELL
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Environment, EnvironmentConnection, ProductionPlace
from apps.providers.connections.target_accounts import accounts_of
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import Account, any_same


@dataclass(frozen=True)
class Use:
    """A connection by which an environment acts, and on what. `once`: it did so once, and that still counts."""

    environment: Environment
    connection: Connection
    accounts: tuple[Account, ...]
    role: str = ""
    once: bool = False

    @property
    def acts(self) -> bool:
        """Whether something that runs is changed through it."""
        return self.role not in ONLY_TELL

    @property
    def in_production(self) -> bool:
        """Whether what it acts on is production."""
        return self.once or (self.acts and is_production(self.environment.kind))

    def acts_on(self, accounts: Iterable[Account]) -> bool:
        """Say whether one of these accounts is what it acts on."""
        return any_same(self.accounts, accounts)


def uses_in(organisation_id: Any) -> list[Use]:
    """Return what every environment of an organisation acts on, and what production acted on once. Four queries.

    Hundreds of environments share a few connections, so each of both is read once, and asked once what it acts on.
    """
    rows = EnvironmentConnection.objects.filter(organisation_id=organisation_id).order_by("pk")
    used = list(rows.values_list("environment_id", "connection_id", "role"))
    places = Environment.objects.select_related("service").in_bulk({place for place, _, _ in used})
    connections = Connection.objects.in_bulk({connection for _, connection, _ in used})
    known = {pk: accounts_of(connection) for pk, connection in connections.items()}
    return [
        *(
            Use(places[place], connections[connection], known[connection], role)
            for place, connection, role in used
            if place in places and connection in connections  # else it was taken away just now
        ),
        *_once(organisation_id),
    ]


def uses_of_production(organisation_id: Any) -> list[Use]:
    """Return what production acts on, and acted on once: one use for each connection. Three queries."""
    rows = EnvironmentConnection.objects.filter(organisation_id=organisation_id).exclude(role__in=ONLY_TELL)
    first = rows.exclude(elsewhere("environment__")).filter(connection=OuterRef("pk")).order_by("pk").values("pk")[:1]
    of_each = Connection.objects.filter(organisation_id=organisation_id).values_list(Subquery(first), flat=True)
    now = rows.filter(pk__in=list(of_each)).select_related("connection", "environment__service").order_by("pk")
    return [*map(_use, now), *_once(organisation_id)]


def _use(row: EnvironmentConnection) -> Use:
    return Use(row.environment, row.connection, accounts_of(row.connection), row.role)


def _once(organisation_id: Any) -> list[Use]:
    """Return what production acted on once."""
    rows = ProductionPlace.objects.filter(organisation_id=organisation_id, released_at=None).order_by("since", "pk")
    return [
        Use(row.environment, row.connection, tuple(map(Account.from_json, row.accounts)), once=True)
        for row in rows.select_related("connection", "environment__service")
    ]


def reached_by(environment: Environment) -> dict[str, Use]:
    """Return the roles through which an environment acts on production, each with how production reaches the same."""
    own = environment.connections.select_related("connection").order_by("pk")
    return shared_with(uses_of_production(environment.organisation_id), own)


def shared_with(production: Iterable[Use], own: Iterable[EnvironmentConnection]) -> dict[str, Use]:
    """Return the roles of these connections that act on what production acts on, each with how production does."""
    found = {}
    for row in own:
        accounts = accounts_of(row.connection)
        if shared := next((use for use in production if use.acts_on(accounts)), None):
            found[row.role] = shared
    return found


def reaches_production(environment: Environment) -> bool:
    """Say whether something that is done in an environment can change production, whatever it is called."""
    return is_production(environment.kind) or bool(reached_by(environment))
