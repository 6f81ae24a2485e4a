"""The figures with their targets, and what they come to in plain sentences."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from apps.accounts.visibility import EVERYTHING
from apps.incidents.models import Incident
from apps.metrics.counts import MONTH, WHOLE, Counted, counted
from apps.metrics.goals import Aim, aims_of
from apps.metrics.measures import MEASURES, Measure
from apps.metrics.selection import Chosen

MET, NEAR, MISSED, NOTHING = "met", "near", "missed", "nothing"


@dataclass(frozen=True)
class Figure:
    """One measure in one group: what was counted, beside what is aimed at. Times are in minutes, shares in percent."""

    measure: Measure
    aim: Aim
    counted: Counted

    @property
    def value(self) -> float | None:
        """Half of the cases were at most this, or so many percent are good. None where there are no cases."""
        if not self.counted.cases:
            return None
        if self.counted.half is not None:
            return number_of(self.counted.half)
        return round(100 * self.counted.good / self.counted.cases, 1)

    @property
    def most(self) -> float | None:
        """Nine of ten cases were at most this. Shares do not have it."""
        return number_of(self.counted.most) if self.counted.most is not None else None

    @property
    def state(self) -> str:
        """Whether the target is met by nine of ten, only by half, or missed; a share has no middle."""
        if self.value is None:
            return NOTHING
        if not self.measure.met(self.value, self.aim.value):
            return MISSED
        return MET if self.most is None or self.measure.met(self.most, self.aim.value) else NEAR

    @property
    def words(self) -> str:
        """The value as people say it."""
        return self.measure.said(self.value)

    @property
    def most_words(self) -> str:
        """The time of nine of ten cases as people say it."""
        return self.measure.said(self.most)

    @property
    def aim_words(self) -> str:
        """The target as people say it."""
        return self.measure.said(self.aim.value)

    @property
    def sentence(self) -> str:
        """What became of the cases, in one sentence."""
        cases = self.counted.cases
        if not cases:
            return "Nothing to count yet."
        if self.most is None:
            return f"{self.counted.good} of {cases} {self.measure.good}."
        if not self.measure.is_time and cases == 1:
            return f"The only incident affected {self.words} of users."
        if not self.measure.is_time:
            return (
                f"Half of the incidents affected at most {self.words} of users, nine of ten at most {self.most_words}."
            )
        if cases == 1:
            return f"The only case took {self.words}."
        if self.state == MISSED:
            return f"Half of the cases took longer than {self.words}."
        if self.state == NEAR:
            return f"Half took at most {self.words}, but one in ten longer than {self.most_words}."
        return f"Nine of ten took at most {self.most_words}."


@dataclass(frozen=True)
class Row:
    """The figures of one group: a month, a service, a severity or a playbook."""

    group: Any
    label: str
    figures: list[Figure]

    @property
    def short(self) -> str:
        """Its label where there is little room: a month without its year, and January as the new year."""
        if not isinstance(self.group, date):
            return self.label
        return f"{self.group:%Y}" if self.group.month == 1 else f"{self.group:%b}"

    @property
    def cases(self) -> int:
        """The largest number of cases behind any of its figures."""
        return max(figure.counted.cases for figure in self.figures)


@dataclass(frozen=True)
class Report:
    """Everything that the page of figures shows: the whole period, its months, and the groups that were asked for."""

    chosen: Chosen
    whole: list[Figure]
    months: list[Row]
    rows: list[Row]

    @property
    def courses(self) -> list[tuple[Figure, list[tuple[str, Figure]]]]:
        """Each figure of the whole period with what it was in every month."""
        return [
            (whole, [(row.short, row.figures[place]) for row in self.months]) for place, whole in enumerate(self.whole)
        ]

    @property
    def empty(self) -> bool:
        """Whether nothing was counted at all."""
        return all(figure.state == NOTHING for figure in self.whole)

    @property
    def verdict(self) -> str:
        """What is good and what is not, in plain words."""
        states = {MET: "Good", NEAR: "Mostly good", MISSED: "Not good yet"}
        titles = {state: [one.measure.title.lower() for one in self.whole if one.state == state] for state in states}
        return " ".join(f"{word}: {_listed(titles[state])}." for state, word in states.items() if titles[state])


def number_of(counted: timedelta | float) -> float:
    """Return a time in minutes, and any other number as it is."""
    return round(counted.total_seconds() / 60 if isinstance(counted, timedelta) else counted, 2)


def report(chosen: Chosen, by: str = MONTH) -> Report:
    """Return the figures of a choice. Two queries for the counting, and two for the targets."""
    aims = aims_of(chosen.organisation, chosen.playbook)
    found = counted(chosen, MONTH, by)
    months = [_row(month, f"{month:%b %Y}", found[MONTH].get(month, {}), aims) for month in chosen.months]
    rows = months if by == MONTH else _rows(found[by], aims)
    return Report(chosen, _row("", "", found[WHOLE][WHOLE], aims).figures, months, rows)


def of_incident(incident: Incident) -> list[Figure]:
    """Return what one incident came to, beside the targets of the playbook that was used. Four queries."""
    day = incident.declared_at.date()
    run = incident.rollbacks.filter(kind="rollback", approved_at__isnull=False).order_by("approved_at").first()
    playbook = run.revision.playbook.slug if run else ""
    chosen = Chosen(incident.organisation, EVERYTHING, day, day, incident=incident.pk)
    return _row("", "", counted(chosen)[WHOLE][WHOLE], aims_of(incident.organisation, playbook)).figures


def _rows(found: Mapping[Any, Mapping[str, Counted]], aims: Mapping[str, Aim]) -> list[Row]:
    return [_row(group, str(group) or "without a rollback", found[group], aims) for group in sorted(found)]


def _row(group: date | str, label: str, found: Mapping[str, Counted], aims: Mapping[str, Aim]) -> Row:
    figures = [Figure(measure, aims[measure.name], found.get(measure.name, Counted())) for measure in MEASURES]
    return Row(group, label, figures)


def _listed(words: list[str]) -> str:
    return words[0] if len(words) == 1 else f"{', '.join(words[:-1])} and {words[-1]}"
