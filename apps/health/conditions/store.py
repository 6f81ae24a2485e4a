"""Opens, updates, ends and reads conditions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from operator import attrgetter
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.hooks import HookList
from apps.deployments.models import Environment
from apps.health.models import ENDING_KEY, Condition, ConditionEnding, ConditionKind


@dataclass(frozen=True)
class Sighting:
    """Something that is wrong now. `since` is used only if it opens a condition."""

    subject: str
    since: datetime
    figures: Mapping[str, Any] = field(default_factory=dict)
    seen_at: datetime | None = None  # if the evidence is older than this write


class Lapse(NamedTuple):
    """The end of a condition that no writer was there to see, such as one that has aged."""

    condition: Condition
    at: datetime


LapseRule = Callable[[Sequence[Condition], datetime], Iterable[Lapse]]

_lapse_rules: HookList[tuple[LapseRule, Collection[ConditionKind]]] = HookList("lapse rule")


def register_lapse_rule(rule: LapseRule, *kinds: ConditionKind) -> None:
    """Register a rule that every read applies to the conditions of these kinds. It is not called without any."""
    _lapse_rules.append((rule, kinds))


def record_conditions(
    environment: Environment,
    kind: ConditionKind,
    sightings: Iterable[Sighting],
    at: datetime,
    *,
    prefix: str = "",
    is_recovery: bool = True,
) -> None:
    """Make the sightings the environment's open conditions of this kind, and end its others at `at`.

    Call it in a transaction that excludes the kind's other writes for this environment. A kind with several sources
    starts the subjects of each with a `prefix`, and the call then affects only those.
    """
    rows = _fetch_open([environment.pk])
    open_by_subject = {row.subject: row for row in rows if row.kind == kind and row.subject.startswith(prefix)}
    for sighting in sightings:
        condition = open_by_subject.pop(sighting.subject, None) or Condition(
            organisation_id=environment.organisation_id,
            environment=environment,
            kind=kind,
            subject=sighting.subject,
            live_period=environment.live_periods.filter(ended_at=None).first(),
            since=sighting.since,
        )
        condition.last_seen_at = sighting.seen_at or at
        condition.figures = dict(sighting.figures)
        condition.save()
    for condition in open_by_subject.values():
        end_condition(
            condition, max(at, condition.since), ConditionEnding.RECOVERED if is_recovery else ConditionEnding.REMOVED
        )


def open_condition(environment: Environment, kind: ConditionKind, subject: str, since: datetime) -> Condition:
    """Return an unsaved condition in the live period that includes `since`."""
    periods = environment.live_periods.order_by("started_at")
    is_live = environment.live_since is not None and since >= environment.live_since
    return Condition(
        organisation_id=environment.organisation_id,
        environment=environment,
        kind=kind,
        subject=subject,
        live_period=(periods.filter(ended_at=None) if is_live else periods.filter(started_at__lte=since)).last(),
        since=since,
        last_seen_at=since,
    )


def end_condition(condition: Condition, at: datetime, ending: ConditionEnding) -> None:
    condition.until = max(at, condition.last_seen_at)
    condition.figures[ENDING_KEY] = ending
    condition.save(update_fields=["until", "figures"])


def list_open_conditions(environment_ids: Collection[UUID], now: datetime | None = None) -> dict[UUID, list[Condition]]:
    """Return each environment's open conditions, oldest first. One query if there are none."""
    return _group(row for row in _apply_lapses(_fetch_open(list(environment_ids)), now) if row.is_open)


def list_conditions(
    environment_ids: Collection[UUID], since: datetime, now: datetime | None = None
) -> dict[UUID, list[Condition]]:
    """Return each environment's conditions that are open or ended after `since`, oldest first."""
    # The query sees stored times, which differ from the loaded ones after the clock was set back.
    conditions = _apply_lapses(_fetch_overlapping(list(environment_ids), since), now)
    return _group(row for row in conditions if row.until is None or row.until > since)


def _apply_lapses(conditions: Sequence[Condition], now: datetime | None) -> Sequence[Condition]:
    """Set `until`, without saving it, on those that have lapsed."""
    for rule, kinds in _lapse_rules:
        if matching := [condition for condition in conditions if condition.kind in kinds]:
            for condition, at in list(rule(matching, now or timezone.now())):
                condition.until = max(condition.since, min(at, condition.until or at))
    return conditions


def _group(conditions: Iterable[Condition]) -> dict[UUID, list[Condition]]:
    by_environment: dict[UUID, list[Condition]] = defaultdict(list)
    for condition in sorted(conditions, key=attrgetter("since")):
        by_environment[condition.environment_id].append(condition)
    return by_environment


@compiled_query
def _fetch_open(environment_ids: list[UUID]) -> QuerySet[Condition]:
    conditions = Condition.objects.filter(match_ids("environment", environment_ids), until=None)
    return conditions.order_by("since", "kind", "subject")


@compiled_query
def _fetch_overlapping(environment_ids: list[UUID], since: datetime) -> QuerySet[Condition]:
    conditions = Condition.objects.filter(match_ids("environment", environment_ids), Q(until=None) | Q(until__gt=since))
    return conditions.order_by("since", "kind", "subject")
