"""What is in production: what runs, since when, and whether the way back is open. Reads only."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import OuterRef, Prefetch, QuerySet, Subquery
from django.db.models.functions import Coalesce

from apps.accounts.visibility import EVERYTHING, Sight, within
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Deployment, Environment, Pin, Service
from apps.deployments.production.live_status import Statement, state
from apps.deployments.targets.candidates import state_of


@dataclass(frozen=True)
class InProduction:
    """One line of the overview. `way_back` is the newest deployment before the live one marked as good."""

    environment: Environment
    live: Deployment | None
    since: datetime | None
    pin: Pin | None
    way_back: Deployment | None
    host: str
    said: Statement

    @property
    def service(self) -> Service:
        """The service of the line."""
        return self.environment.service

    @property
    def state(self) -> str:
        """The state of the way back, for a target mark."""
        return state_of(self.way_back.usable, self.way_back.checked_at) if self.way_back else "unknown"


def production_of(organisation: Any, sight: Sight = EVERYTHING) -> QuerySet[Environment]:
    """Return the environments of the kind production that are in sight, by their service; what is long is left out."""
    there = Environment.objects.filter(organisation=organisation).exclude(elsewhere())
    rows = within(there, sight).select_related("service").order_by("service__name", "name", "pk")
    return rows.defer("host_says", "address_says", "serving", "service__description")


def in_production(environments: QuerySet[Environment]) -> list[InProduction]:
    """Return a line for each of some environments, in their order. Four queries, however many there are."""
    query = (
        environments.defer(None)
        .select_related("service", "live", "desired")
        .annotate(way_back_id=_way_back())
        .prefetch_related(
            "connections__connection",
            Prefetch("pins", Pin.objects.filter(lifted_at=None).select_related("deployment"), "open_pins"),
        )
    )
    rows = list(query)
    ways = Deployment.objects.in_bulk({row.way_back_id for row in rows if row.way_back_id})
    return [_line(row, ways.get(row.way_back_id)) for row in rows]


def _way_back() -> Coalesce:
    """Marked as good, not taken back, and older than what runs; one that the host lost only when there is no other.

    Both are looked up in the order of the index, which ends at the first that fits, however many releases there were.
    """
    older = Deployment.objects.filter(
        environment=OuterRef("pk"), good=True, taken_back_by="", deployed_at__lt=OuterRef("live__deployed_at")
    )
    newest = older.exclude(pk=OuterRef("live_id")).order_by("-deployed_at").values("pk")
    return Coalesce(Subquery(newest.exclude(usable=False)[:1]), Subquery(newest[:1]))


def _line(row: Any, way_back: Deployment | None) -> InProduction:
    hosting = [one.connection for one in row.connections.all() if one.role == "hosting"]
    if row.stuck_upgrade and row.live.good and not row.live.taken_back_by:
        way_back = row.live
    return InProduction(
        environment=row,
        live=row.live,
        since=row.live_since,
        pin=row.open_pins[0] if row.open_pins else None,
        way_back=way_back,
        host=hosting[0].name if hosting else "",
        said=state(row),
    )
