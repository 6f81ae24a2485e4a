"""Records the outages that synthetic checks measure on status page components, and whether the page shows them.

Faults that may be on the portal's side need no rule here, because they neither count as failed requests nor open one
of `OUTAGE_KINDS`.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import F, Max, Q, QuerySet
from django.db.models.functions import Least, Now

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.locks import advisory_lock
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.health.conditions import MAX_LOOKBACK, list_open_conditions
from apps.health.definition import list_paths
from apps.health.models import Condition, ConditionKind, ProbeRound
from apps.health.outages import is_sustained
from apps.health.probes import list_signed_in_paths
from apps.health.round_queries import find_first_pass, list_rounds_since
from apps.health.samples import MAX_WINDOW, find_streak_start, get_failure_rates, get_max_failure_gap, is_stale
from apps.incidents.impact import list_affected_environments
from apps.incidents.models import Incident
from apps.incidents.page import classify_error_rate
from apps.status_pages.models import Component, Maintenance, Outage, OutageDecision, OutageDisclosure, StatusPage
from apps.status_pages.status_page.components import get_published_states
from apps.status_pages.status_page.outages import is_current, list_open_incidents, load_outages, needs_message_approval
from apps.status_pages.updates.incident_status import OUTAGE_STATES
from apps.status_pages.updates.measured_impact import WORST_FIRST

OUTAGE_KINDS = (ConditionKind.CHECKS, ConditionKind.CERTIFICATE)
SIGN_IN_STATUSES = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)  # or a firewall that blocks only the portal
MAX_RECENT_ROUNDS = 150  # fills MAX_WINDOW at the shortest interval


class Sample(NamedTuple):
    at: datetime
    requests: int
    failures: int


@dataclass(frozen=True)
class FailureStreak:
    """The latest unbroken run of failures. `until` is its last failure, and `checked_at` the latest check."""

    since: datetime
    until: datetime
    checked_at: datetime
    impact: str | None  # None if too few requests fail for an outage
    is_sustained: bool


class Observation(NamedTuple):
    streak: FailureStreak
    impact: str
    disclosure: OutageDisclosure


def get_failing_conditions() -> QuerySet[Condition, UUID]:
    """Return the environments of components whose checks have failed lately."""
    conditions = Condition.objects.filter(kind__in=OUTAGE_KINDS, until=None, last_seen_at__gte=Now() - MAX_WINDOW)
    return conditions.filter(environment__status_component__isnull=False).values_list("environment", flat=True)


def get_ongoing_outages() -> QuerySet[Outage, UUID]:
    return Outage.objects.filter(is_ongoing=True).values_list("environment", flat=True)


@periodic_task("record measured outages", interval_seconds=10, due=[get_failing_conditions, get_ongoing_outages])
def record_outages() -> None:
    """Start, extend and end each component's outage. Idempotent."""
    is_due = Q(pk__in=get_failing_conditions()) | Q(pk__in=get_ongoing_outages())
    process_each(Environment.objects.filter(is_due), _record_outage)


@transaction.atomic
def _record_outage(environment: Environment) -> None:
    advisory_lock(f"outages of {environment.pk}")
    now = database_now()
    latest = next(iter(_lock_latest_outage(environment.pk)), None)
    if latest:
        latest.environment = environment
    if latest and latest.is_ongoing and not is_current(latest, now):  # nothing is known about the gap
        latest.is_ongoing = False
        latest.save(update_fields=["is_ongoing"])
    ongoing = latest if latest and latest.is_ongoing else None

    conditions = [row for row in list_open_conditions([environment.pk])[environment.pk] if row.kind in OUTAGE_KINDS]
    observation = _observe(environment, conditions, latest, now) if conditions else None
    if ongoing and observation and _is_same_outage(ongoing, observation):
        _extend(ongoing, observation)
        return
    if ongoing:
        _end(ongoing, has_recovered=not conditions)
    if observation is None or (ongoing and observation.streak.until <= ongoing.until):
        return
    outage = Outage(
        organisation_id=environment.organisation_id,
        environment=environment,
        since=ongoing.until if ongoing else observation.streak.since,
        is_ongoing=True,
        disclosure=observation.disclosure,
    )
    # A decision outlasts a gap in the checks, unless a path has begun to fail since then.
    if latest and not ongoing and conditions[-1].since <= latest.until and _is_same_outage(latest, observation):
        outage.decision = latest.decision
    _extend(outage, observation)


@compiled_query
def _lock_latest_outage(environment_id: UUID) -> QuerySet[Outage]:
    outages = Outage.objects.filter(environment=environment_id, dates=[]).select_for_update()
    return outages.order_by("-is_ongoing", "-until", "-since")[:1]


def _is_same_outage(outage: Outage, observation: Observation) -> bool:
    """A false positive can last for days, as with a removed page, so it does not cover a worse failure."""
    is_worse = WORST_FIRST.index(observation.impact) < WORST_FIRST.index(outage.worst_impact)
    has_same_disclosure = outage.disclosure == observation.disclosure
    if has_same_disclosure and not is_worse:
        return True
    (reviewed,) = load_outages(Outage.objects.filter(pk=outage.pk))
    if reviewed.decision == OutageDecision.FALSE_POSITIVE:
        return not is_worse
    return bool(reviewed.decision) or has_same_disclosure


def _extend(outage: Outage, observation: Observation) -> None:
    outage.until = max(observation.streak.until, outage.since)
    outage.checked_at = observation.streak.checked_at
    outage.impact = observation.impact
    outage.worst_impact = min(outage.worst_impact, observation.impact, key=WORST_FIRST.index)
    outage.save()


def _end(outage: Outage, *, has_recovered: bool) -> None:
    """A recovery is dated at its first passing check."""
    if has_recovered:
        outage.until = find_first_pass(outage.environment, outage.until) or outage.until
    outage.is_ongoing = False
    outage.save(update_fields=["until", "is_ongoing"])


def _observe(
    environment: Environment, conditions: Sequence[Condition], latest: Outage | None, now: datetime
) -> Observation | None:
    """Return the component's present outage, if it has one. `conditions` are oldest first."""
    if not Component.objects.active().filter(environment=environment).exists():
        return None
    ongoing = latest if latest and latest.is_ongoing else None
    bounds = [now - MAX_LOOKBACK, conditions[0].since, _find_maintenance_end(environment, now)]
    if latest and not ongoing:
        bounds.append(latest.until + timedelta.resolution)
    earliest = max(filter(None, bounds))
    recent = list_rounds_since(environment, earliest, MAX_RECENT_ROUNDS)
    if not recent:
        return None

    incidents = list_open_incidents([environment.pk])
    published = [incident for incident in incidents if incident.is_published]
    raised_impact = _find_raised_impact(environment, published, now)
    private_paths = list_signed_in_paths(environment)
    streak = _find_streak(environment, recent, private_paths, now)
    # A published incident shows failures at once, so its outage may not have been sustained yet.
    was_sustained = ongoing is not None and ongoing.disclosure != OutageDisclosure.INCIDENT
    is_public_failure = any(row.subject not in private_paths for row in conditions)
    if is_public_failure and streak and streak.impact and (streak.is_sustained or was_sustained):
        impact = min(streak.impact, raised_impact or streak.impact, key=WORST_FIRST.index)
        if ongoing is None and len(recent) == MAX_RECENT_ROUNDS:  # it may have begun before those
            streak = _find_streak(environment, list_rounds_since(environment, earliest), private_paths, now) or streak
        if _may_show(environment, incidents, published):
            return Observation(streak, impact, OutageDisclosure.AUTOMATIC)
        if not raised_impact:
            return Observation(streak, impact, OutageDisclosure.NONE)
    if raised_impact and (streak := _find_streak(environment, recent, None, now)):
        return Observation(streak, raised_impact, OutageDisclosure.INCIDENT)
    return None


def _find_maintenance_end(environment: Environment, now: datetime) -> datetime | None:
    """Return the end of the component's latest announced maintenance. It is in the future while that lasts."""
    started = Maintenance.objects.filter(components__component__environment=environment, starts_at__lte=now)
    ends = started.annotate(end=Least("ends_at", "cancelled_at")).exclude(cancelled_at__lte=F("starts_at"))
    end: datetime | None = ends.aggregate(latest=Max("end"))["latest"]
    return end


def _find_raised_impact(environment: Environment, published: Sequence[Incident], now: datetime) -> str | None:
    """Return the outage that the checks measure, as far as the page shows it for a published incident."""
    rates = get_failure_rates([environment], now) if published else {}
    measured = classify_error_rate(rates[environment.pk].percent) if rates else None
    state = get_published_states([environment], published, now).get(environment.pk, "") if measured else ""
    return max(measured.value, state, key=WORST_FIRST.index) if measured and state in OUTAGE_STATES else None


def _may_show(environment: Environment, incidents: Sequence[Any], published: Sequence[Incident]) -> bool:
    """Return whether the page may show an outage that no one has announced. `incidents` are the open ones."""
    has_stated_impact = any(
        row.environment_id == environment.pk and row.has_stated_impact and row.recovered_at is None
        for incident in published
        for row in list_affected_environments(incident)
    )
    return (
        not has_stated_impact
        and StatusPage.objects.filter(organisation=environment.organisation_id, shows_outages=True).exists()
        and not any(incident.is_not_public for incident in incidents)
        and not needs_message_approval(environment, incidents)
    )


def _find_streak(
    environment: Environment, rounds: Sequence[ProbeRound], private_paths: Collection[str] | None, now: datetime
) -> FailureStreak | None:
    """Return None if nothing has failed lately, or the checks are stale. `rounds` are newest first.

    With `private_paths`, only the requests that a visitor could have made count. With None, all do.
    """
    samples = [
        Sample(row.at, row.requests, row.failures)
        if private_paths is None
        else _sample_public_paths(environment, row, private_paths)
        for row in rounds
    ]
    measured = [sample for sample in samples if sample.requests]
    failure_times = [sample.at for sample in measured if sample.failures]
    max_gap = get_max_failure_gap(environment.monitoring.interval_seconds)
    if not failure_times or measured[0].at - failure_times[0] > max_gap or is_stale(environment, measured[0].at, now):
        return None
    until = failure_times[0]
    since = find_streak_start(failure_times, until, max_gap)
    window = [sample for sample in measured if max(since, until - MAX_WINDOW) <= sample.at <= until]
    percent = 100 * sum(sample.failures for sample in window) / sum(sample.requests for sample in window)
    impact = classify_error_rate(percent) if percent > environment.error_threshold_percent else None
    is_long_enough = is_sustained(environment, [at for at in failure_times if at >= since])
    return FailureStreak(since, until, measured[0].at, impact.value if impact else None, is_long_enough)


def _sample_public_paths(environment: Environment, row: ProbeRound, private_paths: Collection[str]) -> Sample:
    if row.is_certain_outage:
        public_paths = [path for path in list_paths(environment) if path not in private_paths]
        return Sample(row.at, len(public_paths), len(public_paths))
    if not row.paths and not private_paths:  # a round of an earlier version
        return Sample(row.at, row.requests, row.failures)
    rejected_paths = [path for path, response in row.responses.items() if response["status"] in SIGN_IN_STATUSES]
    results = [result for path, result in row.paths.items() if path not in (*private_paths, *rejected_paths)]
    return Sample(row.at, sum(result["requests"] for result in results), sum(result["failures"] for result in results))
