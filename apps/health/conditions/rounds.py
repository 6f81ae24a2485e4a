"""Stores rounds of synthetic checks, with the conditions that they show: checks, certificate and connection."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from operator import attrgetter

from django.db import transaction
from django.db.models import Max, QuerySet

from apps.core.array_lookups import match_ids
from apps.deployments.models import Environment
from apps.health.conditions.figures import SIGNED_OUT, CheckFigures, EdgeFigures
from apps.health.conditions.store import end_condition, list_open_conditions, open_condition
from apps.health.models import Condition, ConditionEnding, ConditionKind, ProbeRound
from apps.health.periods import Period, PeriodKind, get_current_period, list_periods
from apps.health.samples.current_errors import CurrentErrors, RecentRound, summarize_rounds
from apps.health.samples.error_rate import MIN_RECOVERY_TIME, find_streak_start, get_max_failure_gap, sum_samples
from apps.health.samples.readings import load_recent_rounds
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES

ROUND_KINDS = (ConditionKind.CHECKS, ConditionKind.CERTIFICATE, ConditionKind.CONNECTION)
MAX_LOOKBACK = timedelta(hours=3)
MAX_CERTIFICATE_GAP = timedelta(minutes=15)  # if one of several servers has a bad certificate, only some rounds show it


def list_routine_rounds(rounds: Sequence[ProbeRound]) -> list[ProbeRound]:
    """Return the unsaved rounds that can neither open nor end a condition, and so need no `store_rounds`. One query."""
    clean = [row for row in rounds if row.is_clean]
    conditions = list_open_conditions({row.environment_id for row in clean}) if clean else {}
    return [row for row in clean if not any(other.kind in ROUND_KINDS for other in conditions[row.environment_id])]


@transaction.atomic
def store_rounds(rounds: Sequence[ProbeRound]) -> list[ProbeRound]:
    """Save rounds, and update their environments' conditions. Only opening or ending one takes a query of its own."""
    latest_rounds = {row.environment_id: row for row in sorted(rounds, key=attrgetter("at"))}
    locked = Environment.objects.filter(match_ids("pk", latest_rounds)).select_for_update(no_key=True)
    environments = list(locked.order_by("pk"))
    stored_rounds = ProbeRound.objects.bulk_create(rounds)
    recent_rounds = load_recent_rounds(environments, count_requests=True)
    conditions = list_open_conditions(latest_rounds)
    for environment in environments:
        latest, recent = latest_rounds[environment.pk], recent_rounds[environment.pk]
        # A slow round can be overtaken, or have checked a URL or path that has since been removed.
        is_outdated = (
            latest.at < recent[0].at or latest.environment.monitoring_revision != environment.monitoring_revision
        )
        if is_outdated or environment.archived_at:
            continue
        writer = ConditionWriter(environment, latest, conditions[environment.pk])
        writer.record_checks(recent)
        writer.record_certificate()
        writer.record_unreachable()
        writer.record_signed_out()
    still_open = [row for rows in conditions.values() for row in rows if row.is_open and row.kind in ROUND_KINDS]
    Condition.objects.bulk_update(still_open, ["last_seen_at", "figures"])
    return stored_rounds


class ConditionWriter:
    """Compares a locked environment's latest round with its open conditions. The caller saves those that stay open.

    A condition that the round neither shows nor disproves stays open, and keeps its `last_seen_at`.
    """

    def __init__(self, environment: Environment, latest: ProbeRound, conditions: Sequence[Condition]) -> None:
        self.environment = environment
        self.latest = latest
        self.open = {(row.kind, row.subject): row for row in conditions}

    def record_checks(self, recent: Sequence[RecentRound]) -> None:
        """Open a condition for each path that makes the checks fail, and end it after a minute in which it passes."""
        threshold = self.environment.error_threshold_percent
        errors, period = summarize_rounds(recent, threshold), self._get_period()
        is_paused = period.kind in (PeriodKind.DEPLOYING, PeriodKind.MAINTENANCE) and not period.is_stalled
        if errors is None or errors.is_starting or is_paused:
            return
        for path, window in errors.paths_above_threshold.items():
            if not recent[0].has_failed(path):
                continue
            condition, is_repeated = self.open.get((ConditionKind.CHECKS, path)), path in errors.failing_paths
            status, delay = self.latest.responses.get(path, {}).get("status"), 0.0
            if condition:
                earlier = CheckFigures.from_condition(condition)
                is_repeated, delay = is_repeated or earlier.is_repeated, earlier.status_delay_seconds
                if status != earlier.status:
                    delay = (self.latest.at - condition.since).total_seconds()
            elif is_repeated or errors.total.percent > threshold:
                since = self._find_first_failure(path, period)
                condition = open_condition(self.environment, ConditionKind.CHECKS, path, since)
            else:
                continue
            # The healthy rounds before it began would dilute the rate.
            total = sum_samples([window[0], *(row for row in window[1:] if row.measured_at >= condition.since)])
            figures = CheckFigures(status, total.request_count, total.failure_count, is_repeated, delay)
            _record_sighting(condition, self.latest.at, figures)
        for (kind, path), condition in self.open.items():
            if kind == ConditionKind.CHECKS and self._has_recovered(condition, errors):
                later = [row for row in recent if row.at > condition.last_seen_at and row.requests]
                passed = [row.at for row in later if not row.is_start_up and not row.has_failed(path)]
                end_condition(condition, min(passed, default=self.latest.at), ConditionEnding.RECOVERED)
            elif kind == ConditionKind.CHECKS and path in self.latest.paths and not recent[0].has_failed(path):
                figures = CheckFigures.from_condition(condition)
                condition.figures = asdict(replace(figures, has_passed_since=figures.failures == figures.requests))

    def _get_period(self) -> Period:
        at, live_since = self.latest.at, self.environment.live_since
        if live_since and at < live_since:  # the round measured an earlier release
            return list_periods(self.environment, at - MAX_LOOKBACK, at)[-1]
        return get_current_period(self.environment, at)

    def _has_recovered(self, condition: Condition, errors: CurrentErrors) -> bool:
        path = condition.subject
        if self.latest.at - condition.last_seen_at < MIN_RECOVERY_TIME:  # a new release starts a new window at once
            return False
        is_measured = path in self.latest.paths or not (path in errors.unclear_paths or self.latest.edge_failure)
        # Rounds of earlier versions do not say which path failed.
        is_failing = bool(errors.paths_above_threshold.keys() & {path, ""} if path else errors.paths_above_threshold)
        return is_measured and not is_failing and not errors.is_recovery_unconfirmed

    def _find_first_failure(self, path: str, period: Period) -> datetime:
        until = self.latest.at
        rounds = self._filter_unrecorded(ConditionKind.CHECKS, path).filter(failures__gt=0)
        rows = rounds.filter(at__range=(max(period.start, until - MAX_LOOKBACK), until)).order_by("-at")
        times = (
            row.at
            for row in map(RecentRound._make, rows.values_list(*RecentRound._fields))
            if not row.is_start_up and row.has_failed(path, self.environment.error_threshold_percent)
        )
        return find_streak_start(times, until, get_max_failure_gap(self.environment.monitoring.interval_seconds))

    @property
    def _edge_figures(self) -> EdgeFigures:
        return EdgeFigures(self.latest.edge_failure, self.latest.is_fully_blocked, self.latest.edge_host)

    def record_certificate(self) -> None:
        """The condition ends with a round that gets a response and no certificate error."""
        latest, condition = self.latest, self.open.get((ConditionKind.CERTIFICATE, ""))
        has_response = latest.requests > latest.failures or any(row["status"] for row in latest.responses.values())
        if latest.edge_failure in EDGE_OUTAGES:
            if condition is None:
                rounds = self._filter_unrecorded(ConditionKind.CERTIFICATE).filter(edge_failure__in=EDGE_OUTAGES)
                times = rounds.filter(at__gte=latest.at - MAX_LOOKBACK).order_by("-at").values_list("at", flat=True)
                since = find_streak_start(times, latest.at, MAX_CERTIFICATE_GAP)
                condition = open_condition(self.environment, ConditionKind.CERTIFICATE, "", since)
            _record_sighting(condition, latest.at, self._edge_figures)
        elif condition and has_response and not latest.edge_failure:
            end_condition(condition, latest.at, ConditionEnding.RECOVERED)

    def record_unreachable(self) -> None:
        """The condition ends with a round that reaches the site, whatever it finds there."""
        latest, condition = self.latest, self.open.get((ConditionKind.CONNECTION, ""))
        if latest.edge_failure and latest.edge_failure not in EDGE_OUTAGES:
            if condition is None:
                rounds = self._filter_unrecorded(ConditionKind.CONNECTION)
                reached = rounds.filter(edge_failure__in=["", *EDGE_OUTAGES], is_unreachable=False)
                since = _find_first_after(rounds, reached) or latest.at
                condition = open_condition(self.environment, ConditionKind.CONNECTION, "", since)
            _record_sighting(condition, latest.at, self._edge_figures)
        elif condition and not latest.is_unreachable and (latest.requests or latest.responses or latest.edge_failure):
            end_condition(condition, latest.at, ConditionEnding.RECOVERED)

    def record_signed_out(self) -> None:
        """A path's condition ends when it passes, so that an outage in between does not make it news again."""
        latest = self.latest
        for path in latest.signed_out_paths:
            condition = self.open.get((ConditionKind.CONNECTION, path))
            if condition is None:
                rounds = self._filter_unrecorded(ConditionKind.CONNECTION, path)
                rejected = rounds.filter(responses__contains={path: {"is_signed_out": True}})
                since = _find_first_after(rejected, rounds.filter(paths__contains={path: {"failures": 0}}))
                condition = open_condition(self.environment, ConditionKind.CONNECTION, path, since or latest.at)
            _record_sighting(condition, latest.at, EdgeFigures(SIGNED_OUT))
        for path, result in latest.paths.items():
            if path and not result["failures"] and (condition := self.open.get((ConditionKind.CONNECTION, path))):
                end_condition(condition, latest.at, ConditionEnding.RECOVERED)

    def _filter_unrecorded(self, kind: ConditionKind, subject: str = "") -> QuerySet[ProbeRound]:
        """Return the rounds after the subject's last condition. One may have begun before conditions were stored."""
        earlier = self.environment.conditions.filter(kind=kind, subject=subject)
        ended_at = earlier.aggregate(latest=Max("until"))["latest"]
        return (
            self.environment.probe_rounds.filter(at__gt=ended_at) if ended_at else self.environment.probe_rounds.all()
        )


def _find_first_after(rounds: QuerySet[ProbeRound], earlier: QuerySet[ProbeRound]) -> datetime | None:
    """Return the time of the first of `rounds` that follows all of `earlier`."""
    if after := earlier.order_by("at").values_list("at", flat=True).last():
        rounds = rounds.filter(at__gt=after)
    return rounds.order_by("at").values_list("at", flat=True).first()


def _record_sighting(condition: Condition, seen_at: datetime, figures: CheckFigures | EdgeFigures) -> None:
    condition.last_seen_at, condition.figures = seen_at, asdict(figures)
    if condition._state.adding:
        condition.save()
