"""A freeze holds what it is about by whatever name: nothing is sent through a connection that acts on the same.

Whole environments are not held by it: production goes on where it only shares a repository with a staging that is
frozen, except for the steps that change that repository.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from apps.deployments.freezes.kill_switch import hold, scope_in_words
from apps.deployments.models import Environment, EnvironmentConnection, Freeze, FreezeSwitch
from apps.deployments.production.account_history import remember
from apps.deployments.production.reach import Use, uses_in
from apps.providers.connections.target_accounts import accounts_of
from apps.providers.models import Connection

NARROW = ("environment", "service")  # a wider freeze holds every environment anyway
RELEASING = ("hosting", "backend")  # by which a release goes out
NAMES = ("service", "environment__service", "created_by")


@dataclass(frozen=True)
class SharedHold:
    """A connection that acts on what `freeze` is about: outside of its scope nothing is sent through it either."""

    freeze: Freeze
    connection: Connection
    frozen: Use

    @property
    def because(self) -> str:
        """Say why, as a sentence."""
        used = "used once" if self.frozen.once else "uses"
        return (
            f"“{self.connection.name}” acts on what {self.frozen.environment} {used}, "
            f"and {scope_in_words(self.freeze)} is frozen."
        )


def shared_holds(freezes: Iterable[Freeze]) -> list[SharedHold]:
    """Return what the freezes of one organisation hold outside of their scope. Three queries, or none."""
    narrow = [freeze for freeze in freezes if freeze.scope in NARROW]
    if not narrow:
        return []
    organisation_id = narrow[0].organisation_id
    uses, rows = uses_in(organisation_id), Connection.objects.filter(organisation_id=organisation_id).order_by("pk")
    connections = [(row, accounts_of(row)) for row in rows]
    found = []
    for freeze in narrow:
        frozen = [use for use in uses if use.acts and freeze.covers(use.environment)]
        found += [
            SharedHold(freeze, row, same)
            for row, accounts in connections
            if (same := next((use for use in frozen if use.acts_on(accounts)), None))
        ]
    return found


def with_reach(freezes: list[Freeze]) -> list[Freeze]:
    """Return the freezes of one organisation, each knowing what it holds outside of its scope."""
    holds = shared_holds(freezes)
    for freeze in freezes:
        freeze.also_holds = frozenset(str(one.connection.pk) for one in holds if one.freeze.pk == freeze.pk)
    return freezes


def holds_in(environment: Environment, connections: Iterable[Any], stops: str = "rollbacks") -> list[SharedHold]:
    """Return what holds these connections, given by their ids, in an environment because something else is frozen."""
    rows = Freeze.objects.active().filter(organisation_id=environment.organisation_id, stops=stops, scope__in=NARROW)
    known = {str(pk) for pk in connections}
    return [
        one
        for one in shared_holds(rows.select_related(*NAMES).order_by("created_at"))
        if str(one.connection.pk) in known and not one.freeze.covers(environment)
    ]


def releases_held(environment: Environment) -> list[SharedHold]:
    """Return why a release must not go out although nothing here is frozen: it would go out there."""
    uses = EnvironmentConnection.objects.filter(environment=environment, role__in=RELEASING)
    return holds_in(environment, uses.values_list("connection_id", flat=True), "deployments")


def hold_what_is_shared(organisation_id: Any) -> None:
    """Write into the switches through which connections nothing may be sent now. The caller holds the organisation.

    A plan keeps the connections that it named, so each switch names all of them, whether its environment has them yet.
    """
    active = Freeze.objects.active().filter(organisation_id=organisation_id, stops="rollbacks")
    holds = shared_holds(active.select_related(*NAMES))
    other = {}
    for switch in FreezeSwitch.objects.filter(organisation_id=organisation_id).select_related("environment"):
        held = sorted({str(one.connection.pk) for one in holds if not one.freeze.covers(switch.environment)})
        if held != switch.held:
            other[switch.pk] = held
    # Locked for writing, so this waits for intents under way.
    for switch in FreezeSwitch.objects.filter(pk__in=other).select_for_update().order_by("pk"):
        switch.held = other[switch.pk]
        switch.generation += 1
        switch.save(update_fields=["held", "generation"])


@contextmanager
def around_a_change(connection: Connection) -> Iterator[None]:
    """Stand around a change of where a connection leads: production's place is remembered, and freezes follow."""
    hold(connection.organisation_id)
    places = [use.environment for use in connection.uses.select_related("environment")]
    for place in places:
        remember(place)
    yield
    for place in places:
        remember(place)
    hold_what_is_shared(connection.organisation_id)
