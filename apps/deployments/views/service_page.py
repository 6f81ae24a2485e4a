"""What the page of a service shows: what is live in each environment, what holds it, its history. Reads only."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from django.db.models import Prefetch
from django.utils import timezone
from django.utils.dateparse import parse_datetime

from apps.accounts.scopes import place_of
from apps.accounts.visibility import EVERYTHING, Sight, within
from apps.deployments.freezes.shared_accounts import SharedHold, shared_holds
from apps.deployments.models import Environment, Freeze, Occupancy, Pin, ReleaseWindow, Service
from apps.deployments.production.live_status import Statement, state
from apps.deployments.production.reach import Use, shared_with, uses_of_production
from apps.deployments.production.traffic import Colour, colours
from apps.deployments.reservations import users_of
from apps.deployments.targets.candidates import SHOWN, Target, known_good
from apps.deployments.targets.suspects import changes_of


@dataclass(frozen=True)
class Line:
    """One deployment of the history."""

    target: Target
    changes: str

    @property
    def holding(self) -> int:
        """How many of the four tests hold, the one about the issue left out where there is none."""
        return sum(test.result is True for test in self.tests)

    @property
    def tests(self) -> list[Any]:
        """The tests that can be answered without an issue."""
        return [test for test in self.target.tests if test.name != "before_the_issue"]


@dataclass(frozen=True)
class Shown:
    """One environment of the page. `said` is what may be said of what is live there.

    Where its reader may not see releases, none is `named`, and there is nothing but the place and what it stands still
    for.
    """

    environment: Environment
    pin: Pin | None
    freezes: Sequence[Freeze]
    lines: Sequence[Line]
    said: Statement
    colours: Sequence[Colour] = ()
    taken: Occupancy | None = None
    window: ReleaseWindow | None = None  # the one that is open, or the next
    reaches: Sequence[tuple[str, Use]] = ()  # connections that act on production though it is called otherwise
    held: Sequence[SharedHold] = ()  # what is frozen elsewhere, and acted on from here
    named: bool = True
    measuring: str = ""  # how often it is asked from outside, as whoever asks it says

    @property
    def way_back(self) -> Target | None:
        """The newest target that is known to be good, or None."""
        return next((line.target for line in self.lines if line.target.known_good), None)


Measuring = Callable[[Sequence[Environment]], Mapping[Any, str]]
_measuring: list[Measuring] = []


def offer_measuring(tell: Measuring) -> None:
    """Register who knows, by environment, how often it is asked from outside. Called from an app's ready()."""
    _measuring.append(tell)


def shown_environments(service: Service, sight: Sight = EVERYTHING, releases: Sight = EVERYTHING) -> list[Shown]:
    """Return what the page shows of each environment in sight, with its releases where those are in sight as well.

    Asks nobody outside: the last answers are on record.
    """
    pins = Pin.objects.filter(lifted_at=None).select_related("deployment")
    rows = (
        within(service.environments.select_related("service", "live"), sight)
        .prefetch_related("connections__connection", Prefetch("pins", pins, "open_pins"))
        .order_by("created_at")
    )
    freezes = list(
        Freeze.objects.active()
        .filter(organisation_id=service.organisation_id)
        .select_related("service", "environment__service", "created_by")
        .order_by("created_at")
    )
    found, now = list(rows), timezone.now()
    planned = ReleaseWindow.objects.filter(environment__in=found, cancelled_at=None, ends_at__gt=now)
    windows = {one.environment_id: one for one in planned}  # newest first, so the next one stays
    used = users_of(found, now)
    shown = [
        _shown(row, freezes, used.get(row.pk), windows.get(row.pk))
        if releases.holds(place_of(row))
        else _from_outside(row, freezes)
        for row in found
    ]
    told = {pk: text for tell in _measuring for pk, text in tell(found).items()}
    shown = [replace(one, measuring=told.get(one.environment.pk, "")) for one in shown]
    return _with_reach(shown, service.organisation_id, freezes)


def _with_reach(shown: list[Shown], organisation_id: Any, freezes: Sequence[Freeze]) -> list[Shown]:
    """Add what only the accounts tell. Two queries where something is not called production, three with a freeze."""
    holds, otherwise = shared_holds(freezes), any(not one.environment.is_production for one in shown)
    production = uses_of_production(organisation_id) if otherwise else []
    return [replace(one, reaches=_reached(one.environment, production), held=_held(one, holds)) for one in shown]


def _reached(environment: Environment, production: Sequence[Use]) -> list[tuple[str, Use]]:
    """Return by which connections something that is not called production acts on it all the same."""
    if environment.is_production:
        return []
    own = environment.connections.all()
    names = {row.role: row.connection.name for row in own}
    return list({names[role]: use for role, use in shared_with(production, own).items()}.items())


def _held(shown: Shown, holds: Sequence[SharedHold]) -> list[SharedHold]:
    own = {use.connection_id for use in shown.environment.connections.all()}
    return [one for one in holds if one.connection.pk in own and not one.freeze.covers(shown.environment)]


def traffic_of(environment: Environment) -> list[Colour]:
    """Return how the traffic of one environment is split, for programs. Asks nobody outside. Two queries."""
    environment.open_pins = list(environment.pins.filter(lifted_at=None))  # type: ignore[attr-defined]
    newest = list(environment.deployments.order_by("-deployed_at", "-pk")[:SHOWN])
    return colours(environment.live, newest, what_counts(environment))


def _shown(environment: Any, freezes: Sequence[Freeze], taken: Occupancy | None, window: ReleaseWindow | None) -> Shown:
    targets = known_good(environment, ask=False)
    return Shown(
        environment=environment,
        pin=environment.open_pins[0] if environment.open_pins else None,
        freezes=[one for one in freezes if one.covers(environment)],
        lines=[Line(target, changes_of(target.deployment)) for target in targets],
        said=state(environment),
        colours=colours(environment.live, [one.deployment for one in targets], what_counts(environment)),
        taken=taken,
        window=window,
    )


def _from_outside(environment: Any, freezes: Sequence[Freeze]) -> Shown:
    stopped = [one for one in freezes if one.covers(environment)]
    return Shown(environment, pin=None, freezes=stopped, lines=(), said=state(environment), named=False)


def what_counts(environment: Any) -> Mapping[str, Any]:
    """Return what the host answered last; nothing where it failed, or is older than the last change on record here.

    `environment.open_pins` are the pins that hold it now.
    """
    said = environment.host_says
    at = parse_datetime(said["at"]) if said else None
    since = [moment for moment in (environment.live_since, *(pin.since for pin in environment.open_pins)) if moment]
    counts = at is not None and not said["problem"] and all(at >= moment for moment in since)
    return said if counts else {}
