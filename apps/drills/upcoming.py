"""The calendar: what is practised next, of every playbook that says how often. Reads only."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from apps.accounts.models import Organisation, Person
from apps.drills.models import Drill
from apps.drills.states import OPEN
from apps.playbooks.definition.drill_dates import following, next_drill
from apps.playbooks.library import Published, published_in

AHEAD = timedelta(days=366)


@dataclass(frozen=True)
class Coming:
    """The next drill of a playbook: planned by somebody, or what its own rhythm says."""

    playbook: Published
    day: date
    drill: Drill | None = None

    @property
    def pk(self) -> Any:
        """A name of its own, by which a program reads on from here."""
        return self.playbook.pk

    @property
    def leader(self) -> Person | None:
        """Who leads it, if anybody said so."""
        return self.drill.leader if self.drill else None

    def late(self, today: date) -> bool:
        """Say whether its day is over."""
        return self.day < today and (self.drill is None or self.drill.state == "planned")

    def days(self) -> Iterable[date]:
        """Yield its day and, where it has a rhythm, those that follow within a year."""
        day, every = self.day, self.playbook.definition.drill_every_days
        while day <= self.day + AHEAD:
            yield day
            if not every:
                return
            day = following(day, every)


def coming(organisation: Organisation) -> list[Coming]:
    """Return the next drill of every playbook that has one, the earliest first. Two queries."""
    rows = Drill.objects.filter(organisation=organisation, state__in=sorted(OPEN)).select_related(
        "leader", "environment"
    )
    planned = {drill.playbook_id: drill for drill in rows}
    found = []
    for playbook in published_in(organisation.pk):
        drill = planned.get(playbook.pk)
        if day := drill.day if drill else next_drill(playbook.drilled_or_published_at, playbook.definition):
            found.append(Coming(playbook, day, drill))
    return sorted(found, key=lambda one: (one.day, one.playbook.name))
