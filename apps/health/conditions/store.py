"""Opens, updates, ends and reads conditions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from operator import attrgetter
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.health.models import ENDING_KEY, Condition, ConditionEnding, ConditionKind


@dataclass(frozen=True)
class Sighting:
    """Something that is wrong now. `since` is used only if it opens a condition."""

    subject: str
    since: datetime
    figures: Mapping[str, Any] = field(default_factory=dict)


def record_conditions(
    environment: Environment, kind: ConditionKind, sightings: Iterable[Sighting], at: datetime
) -> None:
    """Make the sightings the environment's open conditions of this kind, and end its others at `at`.

    Call it in a transaction that excludes the kind's other writes for this environment.
    """
    open_by_subject = {row.subject: row for row in environment.conditions.filter(kind=kind, until=None)}
    for sighting in sightings:
        condition = open_by_subject.pop(sighting.subject, None) or Condition(
            organisation_id=environment.organisation_id,
            environment=environment,
            kind=kind,
            subject=sighting.subject,
            live_period=environment.live_periods.filter(ended_at=None).first(),
            since=sighting.since,
        )
        condition.last_seen_at = at
        condition.figures = dict(sighting.figures)
        condition.save()
    for condition in open_by_subject.values():
        condition.until = max(at, condition.since)
        condition.save(update_fields=["until"])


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


def list_open_conditions(environment_ids: Collection[UUID]) -> dict[UUID, list[Condition]]:
    """Return each environment's open conditions, oldest first. One query."""
    return _group(_fetch_open(list(environment_ids)))


def list_conditions(environment_ids: Collection[UUID], since: datetime) -> dict[UUID, list[Condition]]:
    """Return each environment's conditions that are open or ended after `since`, oldest first. One query."""
    # The query sees stored times, which differ from the loaded ones after the clock was set back.
    conditions = _fetch_overlapping(list(environment_ids), since)
    return _group(row for row in conditions if row.until is None or row.until > since)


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
