"""The drill schedule: the next drill of each playbook. Read-only."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, timedelta
from uuid import UUID

from apps.accounts.models import Organisation, Person
from apps.drills.models import Drill
from apps.drills.states import OPEN_STATES, DrillState
from apps.playbooks.definition import add_drill_interval, get_next_drill_date
from apps.playbooks.library import PublishedPlaybook, list_published

SCHEDULE_HORIZON = timedelta(days=366)


@dataclass(frozen=True)
class UpcomingDrill:
    """A playbook's next drill, either planned explicitly or derived from its drill interval."""

    playbook: PublishedPlaybook
    day: date
    drill: Drill | None = None

    @property
    def pk(self) -> UUID:
        """The playbook's id, used as the pagination cursor."""
        return self.playbook.pk

    @property
    def leader(self) -> Person | None:
        """The assigned leader, unless they have been deactivated."""
        leader = self.drill.leader if self.drill else None
        return leader if leader and leader.active else None

    def is_overdue(self, today: date) -> bool:
        """Return True if its date has passed and it has not started."""
        return self.day < today and (self.drill is None or self.drill.state == DrillState.PLANNED)

    def iter_dates(self) -> Iterable[date]:
        """Yield its date and, if the playbook has a drill interval, the recurrences within a year."""
        day = self.day
        interval_days = self.playbook.definition.drill_every_days
        while day <= self.day + SCHEDULE_HORIZON:
            yield day
            if not interval_days:
                return
            day = add_drill_interval(day, interval_days)


def list_upcoming(organisation: Organisation) -> list[UpcomingDrill]:
    """Return each playbook's next drill, earliest first, excluding unattended (`schedule`) drills. Two queries."""
    open_drills = Drill.objects.filter(organisation=organisation, schedule=None, state__in=sorted(OPEN_STATES))
    open_drills = open_drills.select_related("leader", "environment")
    drill_by_playbook = {drill.playbook_id: drill for drill in open_drills}
    upcoming_drills = []
    for playbook in list_published(organisation.pk):
        drill = drill_by_playbook.get(playbook.pk)
        day = drill.day if drill else get_next_drill_date(playbook.drilled_or_published_at, playbook.definition)
        if day:
            upcoming_drills.append(UpcomingDrill(playbook, day, drill))
    return sorted(upcoming_drills, key=lambda upcoming: (upcoming.day, upcoming.playbook.name))
