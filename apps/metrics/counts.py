"""Counts how many cases, within which time half of them were done, and nine of ten. Reads only.

It costs the same number of queries however many incidents there are.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from math import ceil, floor
from typing import Any

from django.db.models import (
    BooleanField,
    Case,
    DurationField,
    Exists,
    ExpressionWrapper,
    F,
    Field,
    FloatField,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    When,
)
from django.db.models.functions import TruncMonth

from apps.accounts.visibility import within
from apps.deployments.environment_kinds import elsewhere
from apps.incidents.models import Incident
from apps.metrics.measures import AFFECTED, CLOSE, DECIDE, FALSE, LOSS, NOTICE, RECOVER, SUCCESS, Measure
from apps.metrics.selection import Chosen
from apps.rollbacks.data_loss import alias_lost_data
from apps.rollbacks.models import Rollback, Stage
from apps.rollbacks.states import RollbackState, StageState

MONTH, SERVICE, SEVERITY, PLAYBOOK = "month", "service", "severity", "playbook"
GROUPS = (MONTH, SERVICE, SEVERITY, PLAYBOOK)
WHOLE = ""  # the grouping that has one group, of this name too
# Who names no beginning declares from now on, which tells nothing of how long it took to notice.
NAMED = timedelta(seconds=1)
NO_TIME = timedelta()  # what took less saw a clock set back, and nobody knows how long it took


@dataclass(frozen=True)
class Counted:
    """What was counted of one measure: how long half and nine of ten took, or of a share how many are good."""

    cases: int = 0
    half: timedelta | float | None = None
    most: timedelta | float | None = None
    good: int = 0


@dataclass(frozen=True)
class Source:
    """Where the cases of a measure come from: rows, which of them count, and the time they took or what is good."""

    rows: Callable[[Chosen], QuerySet[Any]]
    counts: Q
    took: str = ""
    good: Q | None = None
    kind: type[Field[Any, Any]] = DurationField  # of what `took` names


def incidents_of(chosen: Chosen) -> QuerySet[Incident]:
    """Return the incidents of a choice, with how long each took. Its playbook is that of its first rollback."""
    first = _agreed().filter(incident=OuterRef("pk")).order_by("approved_at").values("revision__playbook__slug")
    rows: QuerySet[Any] = Incident.objects.filter(organisation=chosen.organisation).alias(
        noticed=F("declared_at") - F("started_at"), lasted=F("resolved_at") - F("started_at")
    )
    rows = rows.filter(pk=chosen.incident) if chosen.incident else _in_period(rows, chosen, "declared_at")
    rows = rows.alias(playbook=Subquery(first[:1]))
    rows = rows.filter(severity=chosen.severity) if chosen.severity else rows
    return rows.filter(playbook=chosen.playbook) if chosen.playbook else rows


def runs_of(chosen: Chosen) -> QuerySet[Rollback]:
    """Return the rollbacks that were agreed to; each counts in the month in which its incident was declared."""
    earlier = _agreed().filter(incident=OuterRef("incident"), approved_at__lt=OuterRef("approved_at"))
    relapsed = Stage.objects.filter(rollback=OuterRef("pk"), state=StageState.FAILED)
    rows = _agreed().filter(organisation=chosen.organisation).alias(
        decided=F("approved_at") - F("incident__declared_at"), went_back=F("finished_at") - F("approved_at"),
        earlier=Exists(earlier), relapsed=Exists(relapsed),
    )  # fmt: skip
    at = "incident__declared_at"
    rows = rows.filter(incident=chosen.incident) if chosen.incident else _in_period(rows, chosen, at)
    rows = rows.filter(incident__severity=chosen.severity) if chosen.severity else rows
    return rows.filter(revision__playbook__slug=chosen.playbook) if chosen.playbook else rows


SUCCEEDED = Q(state=RollbackState.SUCCEEDED)
ENDED = SUCCEEDED | Q(state=RollbackState.FAILED) | Q(state=RollbackState.CANCELLED, first_call_at__isnull=False)
SOURCES: dict[str, Source] = {
    NOTICE.name: Source(incidents_of, Q(noticed__gt=NAMED), "noticed"),
    DECIDE.name: Source(runs_of, Q(earlier=False, decided__gte=NO_TIME), "decided"),
    RECOVER.name: Source(runs_of, SUCCEEDED & Q(went_back__gte=NO_TIME), "went_back"),
    CLOSE.name: Source(incidents_of, Q(lasted__gte=NO_TIME), "lasted"),
    FALSE.name: Source(incidents_of, Q(alarm__right__isnull=False), good=Q(alarm__right=False)),
    SUCCESS.name: Source(runs_of, ENDED, good=SUCCEEDED & Q(relapsed=False)),
    LOSS.name: Source(runs_of, ENDED, good=Q(lost_data=True)),
    AFFECTED.name: Source(
        incidents_of, Q(affected_users_percent__isnull=False), "affected_users_percent", kind=FloatField
    ),
}


def counted(chosen: Chosen, *groupings: str) -> dict[str, dict[Any, dict[str, Counted]]]:
    """Return grouping → group → measure → what was counted, for each of some GROUPS and for WHOLE.

    Postgres reads each case once, whatever is asked of it; its own percentiles would need a reading for each grouping.
    """
    found: dict[str, dict[Any, dict[str, Counted]]] = {by: defaultdict(dict) for by in (WHOLE, *groupings)}
    for rows_of in (incidents_of, runs_of):
        sources = {name: source for name, source in SOURCES.items() if source.rows is rows_of}
        keys = {by: _key(chosen, by, rows_of) for by in groupings}
        queryset = alias_lost_data(runs_of(chosen)) if rows_of is runs_of else rows_of(chosen)
        rows = list(queryset.order_by().values_list(*map(_outcome, sources.values()), *keys.values()))
        groups = {by: _grouped(rows, len(sources) + place) for place, by in enumerate(keys)} | {WHOLE: {WHOLE: rows}}
        for by, parts in groups.items():
            for group, some in parts.items():
                outcomes = zip(sources.items(), zip(*some, strict=True), strict=False)  # the keys come after them
                found[by][group] |= {name: _count(source, each) for (name, source), each in outcomes}
    return found


def cases(chosen: Chosen, measure: Measure, missing: float | None = None) -> QuerySet[Any]:
    """Return the rows behind a figure, each with `took` or `good`; with `missing` only those that miss this target."""
    source = SOURCES[measure.name]
    rows = source.rows(chosen).filter(source.counts)
    rows = alias_lost_data(rows) if measure is LOSS else rows
    rows = rows.select_related("service" if source.rows is incidents_of else "incident__service")
    if source.good is not None:
        rows = rows.annotate(good=ExpressionWrapper(source.good, BooleanField()))
        return rows if missing is None else rows.filter(good=not measure.rising)
    rows = rows.annotate(took=F(source.took))
    limit = timedelta(minutes=missing or 0) if source.kind is DurationField else missing
    return rows if missing is None else rows.filter(took__gt=limit)


def _agreed() -> QuerySet[Rollback]:
    return Rollback.objects.filter(kind="rollback", approved_at__isnull=False)


def _in_period(rows: QuerySet[Any], chosen: Chosen, declared: str) -> QuerySet[Any]:
    first, after = chosen.bounds
    rows = within(rows, chosen.sight).filter(**{f"{declared}__gte": first, f"{declared}__lt": after})
    rows = rows.filter(service__slug=chosen.service) if chosen.service else rows
    practice = elsewhere("environment__")
    return rows.filter(practice) if chosen.practice else rows.exclude(practice)


def _key(chosen: Chosen, by: str, rows_of: Callable[[Chosen], QuerySet[Any]]) -> Any:
    """Return what the rows are grouped by."""
    to, playbook = ("", "playbook") if rows_of is incidents_of else ("incident__", "revision__playbook__slug")
    month = TruncMonth(f"{to}declared_at", tzinfo=chosen.zone)
    return {MONTH: month, SERVICE: F("service__slug"), SEVERITY: F(f"{to}severity"), PLAYBOOK: F(playbook)}[by]


def _plain(group: Any) -> Any:
    """A month comes as its first instant, and an incident without a rollback has no playbook."""
    return group.date() if hasattr(group, "date") else group or ""


def _grouped(rows: Iterable[Sequence[Any]], column: int) -> dict[Any, list[Sequence[Any]]]:
    groups = defaultdict(list)
    for row in rows:
        groups[row[column]].append(row)
    return {_plain(group): some for group, some in groups.items()}


def _outcome(source: Source) -> Case:
    """Return what a row took, or whether it is good; null where it is no case of this measure."""
    if source.good is None:
        return Case(When(source.counts, then=F(source.took)), output_field=source.kind())
    return Case(When(source.counts & source.good, then=True), When(source.counts, then=False))


def _count(source: Source, outcomes: Iterable[Any]) -> Counted:
    known = sorted(one for one in outcomes if one is not None)
    if source.good is not None or not known:
        return Counted(len(known), good=sum(known))
    return Counted(len(known), half=_reached_by(known, 0.5), most=_reached_by(known, 0.9))


def _reached_by(ordered: Sequence[Any], share: float) -> Any:
    """Return the time or number that this share of all does not exceed; between two cases it lies between theirs."""
    place = share * (len(ordered) - 1)
    below, above = ordered[floor(place)], ordered[ceil(place)]
    return below + (above - below) * (place - floor(place))
