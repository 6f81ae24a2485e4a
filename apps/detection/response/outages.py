"""Finds the problems that synthetic checks show: an outage, a bad certificate, no connection or no sign-in."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from itertools import takewhile

from django.db.models import Q

from apps.deployments.models import Environment
from apps.deployments.scheduling import find_maintenance
from apps.detection.alarms.correlation import CORRELATION_WINDOW, exceeds_severity_gap
from apps.detection.response.reporting import Ending
from apps.detection.response.state import EnvironmentState, Impact, Problem
from apps.health.models import Failure, ProbeRound
from apps.health.onset import find_first_failed_check
from apps.health.periods import MAX_ROLLOUT_DURATION
from apps.health.samples import MIN_RECOVERY_TIME, ErrorSample, RecentRound, filter_measured, is_stale, sum_window
from apps.health.samples.error_rate import find_streak_start
from apps.health.signals import format_percent
from apps.health.status import Health, Measurement
from apps.incidents.models import Incident, Severity
from apps.notifications.models import Notification
from apps.releases.dependencies import DependencyFailure, list_failures
from apps.rollbacks.diagnosis import Cause, ProblemKind, RunPhase
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.proposals import get_default_severity
from apps.timeline.clock_state import is_repeating_time
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES

MIN_OUTAGE_DURATION = timedelta(minutes=1)
MIN_FAILED_ROUNDS = 5  # or as many as fit in that time, so that two stray errors wake no one
MIN_UNREACHABLE_DURATION = timedelta(minutes=3)
MAX_LOOKBACK = timedelta(hours=3)
MAX_CERTIFICATE_GAP = timedelta(minutes=15)  # if one of several servers has a bad certificate, only some rounds show it
ALERT_LEAD = timedelta(minutes=5)  # an alert or a person can notice an outage before the checks do
MAX_ROUNDS = 100


@dataclass(frozen=True)
class SiteChecks:
    """An environment's synthetic checks. `state` has everything but the problems."""

    environment: Environment
    health: Health
    state: EnvironmentState

    def list_problems(self) -> list[Problem]:
        if self.state.is_healthy or not self.environment.public_url:
            return []
        latest = self.environment.probe_rounds.order_by("at").last()
        if latest is None or is_stale(self.environment, latest.at, self.state.now):
            return []
        problems = [
            self._find_outage(latest),
            self._find_invalid_certificate(latest),
            self._find_unreachable(latest),
            self._find_signed_out(latest),
        ]
        return [problem for problem in problems if problem]

    def _find_outage(self, latest: ProbeRound) -> Problem | None:
        breach = self.health.failing_path_breach
        failure_times = self._list_failure_times(latest.at) if breach else []
        if breach is None or not self._is_sustained(failure_times):
            return None
        # Health lags behind a recovery, so the cause and any maintenance are those of the last failed round.
        dependency_failures = list_failures(self.environment, failure_times[0], self.state.now)
        outage = self._describe_outage(breach, failure_times, dependency_failures)
        if self._is_new_outage(outage):
            return self._join_incident(replace(outage, is_new_outage=True))
        # A streak bridges a short recovery, after which something else may have failed.
        max_gap = max(MIN_RECOVERY_TIME, timedelta(seconds=2 * self.environment.monitoring.interval_seconds))
        returned_at = find_streak_start(failure_times, failure_times[0], max_gap)
        if returned_at > outage.since and self._is_new_outage(replace(outage, since=returned_at)):
            later_times = [at for at in failure_times if at >= returned_at]
            if self._is_sustained(later_times):
                outage = replace(self._describe_outage(breach, later_times, dependency_failures), is_new_outage=True)
            else:  # the open failure would otherwise take the new cause as its own
                outage = replace(outage, dependencies=frozenset())
        return self._join_incident(outage)

    def _describe_outage(
        self, breach: Measurement, failure_times: list[datetime], dependency_failures: list[DependencyFailure]
    ) -> Problem:
        state, since = self.state, failure_times[-1]
        dependency = state.failing_dependency or next((row.description for row in dependency_failures), "")
        errors, impact = self._measure_outage(failure_times)
        figures = (
            f"{format_percent(errors.percent)} error rate ({errors.failure_count} of {errors.request_count} requests "
            f"from {errors.measured_at - errors.span:%H:%M} to {errors.measured_at:%H:%M} UTC)."
        )
        if breach.value <= breach.threshold:  # the text then names the failing paths instead of a rate
            figures = f"{breach.text}."
        return Problem(
            ProblemKind.OUTAGE,
            key=f"outage:{self.environment.pk}:{since.timestamp():.0f}",
            since=since,
            title=f"Outage in {self.environment}",
            figures=figures,
            internal_note=dependency,
            cause=Cause.DEPENDENCY if dependency else Cause.UNKNOWN,
            release_id=self.environment.live_id if state.is_being_verified and not dependency else None,
            impact=impact,
            is_expected=self._is_under_maintenance(failure_times[0]),
            dependencies=frozenset(row.subject for row in dependency_failures),
        )

    def _is_new_outage(self, outage: Problem) -> bool:
        """Return whether the outage follows the open failure's, and is known to have another cause."""
        state = self.state
        # A run can stop a dependency itself, and its outcome says whether the site is still failing.
        if state.find_run(RunPhase.RUNNING) or state.find_result(RunResult.MEASURING):
            return False
        failure = next((row for row in self._recent_failures if row.is_open and row.causes), None)
        if failure is None:
            return False
        began_at, causes = failure.outage_started_at or failure.started_at, set(failure.causes)
        if outage.since <= began_at:
            return False
        if outage.cause is Cause.UNKNOWN:
            # While a release is being verified, its verdict reports it.
            was_release = not causes.isdisjoint({Cause.RELEASE, Cause.CONFIGURATION}) and not state.is_being_verified
            return causes == {Cause.CERTIFICATE} or (was_release and self._was_repaired(began_at, outage.since))
        if not outage.causes.isdisjoint(causes - {Cause.UNKNOWN}) or outage.causes == {Cause.UNKNOWN}:
            return False
        # An unexplained outage may have been this dependency's too, unless a deployment ended it.
        may_be_same = outage.cause is Cause.DEPENDENCY and causes == {Cause.UNKNOWN}
        return not may_be_same or self._was_repaired(began_at, outage.since)

    def _was_repaired(self, failed_at: datetime, until: datetime) -> bool:
        """Return whether a release went live after a failure, and its checks passed for a while before `until`."""
        live_since = self.state.live_since
        if live_since is None or live_since <= failed_at:
            return False
        rounds = filter_measured(live_since, until - MIN_RECOVERY_TIME).filter(environment=self.environment)
        latest = rounds.order_by("at").last()
        return latest is not None and not latest.failures

    @cached_property
    def _recent_failures(self) -> list[Failure]:
        return list(self.environment.failures.order_by("-last_seen_at")[:2])

    def _list_failure_times(self, until: datetime) -> list[datetime]:
        """Return the current streak of failed rounds, latest first, without those of a deployment or a start-up."""
        # Otherwise one failed round would revive an outage whose end people have just been told of.
        ended = self.environment.failures.filter(ending__in=[Ending.RECOVERED, Ending.VERIFIED, Ending.RESOLVED])
        end_times = ended.filter(ended_at__range=(until - MAX_LOOKBACK, until)).values_list("ended_at", flat=True)
        earliest = max(self.state.period.start, until - MAX_LOOKBACK, *filter(None, end_times))
        since = find_first_failed_check(self.environment, earliest, until)
        failed = self.environment.probe_rounds.filter(failures__gt=0, at__gte=since).order_by("-at")
        rounds = [RecentRound(*row) for row in failed.values_list(*RecentRound._fields)[:MAX_ROUNDS]]
        times = [row.at for row in rounds if not row.is_start_up]
        return [*times, since] if len(rounds) == MAX_ROUNDS else times

    def _measure_outage(self, failure_times: list[datetime]) -> tuple[ErrorSample, Impact]:
        """Total the rounds since the outage began or returned. Health's window would add healthy ones to them."""
        recent = self.environment.probe_rounds.filter(at__range=(failure_times[-1], failure_times[0]), requests__gt=0)
        rows = recent.order_by("-at").values_list("requests", "failures", "at")
        rounds = [ErrorSample(*row) for row in rows[:MAX_ROUNDS]]
        fully_failed = list(takewhile(lambda row: row.percent == 100, rounds))
        is_total = self._is_sustained([row.measured_at for row in fully_failed])
        returned_at = find_streak_start(failure_times, failure_times[0], MIN_RECOVERY_TIME)
        if returned_at < failure_times[0]:  # a single round gives no rate
            rounds = [row for row in rounds if row.measured_at >= returned_at]
        errors = sum_window(fully_failed if is_total else rounds)
        assert errors is not None  # the first of the rounds failed
        return errors, Impact.TOTAL if is_total else Impact.PARTIAL

    def _is_sustained(self, failure_times: list[datetime]) -> bool:
        interval = timedelta(seconds=self.environment.monitoring.interval_seconds)
        min_count = min(MIN_FAILED_ROUNDS, MIN_OUTAGE_DURATION // interval + 1)
        return len(failure_times) >= min_count and failure_times[0] - failure_times[-1] >= MIN_OUTAGE_DURATION

    def _join_incident(self, outage: Problem) -> Problem:
        """Add the incident that covers the outage, and whether anyone knows of it. An open incident is no proof."""
        environment, failures = self.environment, self._recent_failures
        started_at = min([outage.since, *(row.outage_started_at or outage.since for row in failures if row.is_open)])
        since = max([started_at - ALERT_LEAD, *(min(row.ended_at, started_at) for row in failures if row.ended_at)])
        if outage.is_new_outage:  # whatever people heard before was about the earlier one
            started_at = since = outage.since

        outage_severity = get_default_severity(environment)
        severities = [severity for severity in Severity.values if not exceeds_severity_gap(outage_severity, severity)]
        incidents = Incident.objects.affecting(environment).filter(drill=None).exclude(resolved_at__lt=started_at)
        recent = incidents.filter(severity__in=severities, declared_at__gte=started_at - CORRELATION_WINDOW)
        was_declared = any(
            row.declared_at >= since and not row.detected and not row.needs_confirmation for row in recent
        )
        pages = Notification.objects.filter(
            page__incident__in=incidents, page__environment=environment, page__triggered_at__gte=since
        )
        is_covered = not outage.is_new_outage and self._is_covered_by_run(started_at)
        is_known = was_declared or is_covered or pages.exclude(state="given_up").exists()
        incident_id = next((row.pk for row in recent if not row.resolved_at), None)
        return replace(outage, is_known=is_known and not is_repeating_time(), incident_id=incident_id)

    def _is_covered_by_run(self, started_at: datetime) -> bool:
        """Return whether a run began because of the outage, or will say in its outcome that the site is failing."""
        for run in self.state.runs:
            reports_health = run.phase is RunPhase.RUNNING or run.result is RunResult.MEASURING
            reports_health |= run.left_paths_failing and run.result is not RunResult.NONE
            lead = MAX_ROLLOUT_DURATION if reports_health else timedelta()
            if run.approved_at and run.approved_at >= started_at - lead:
                return True
        return False

    def _find_invalid_certificate(self, latest: ProbeRound) -> Problem | None:
        if latest.edge_failure not in EDGE_OUTAGES:
            return None
        max_gap = max(MAX_CERTIFICATE_GAP, timedelta(seconds=2 * self.environment.monitoring.interval_seconds))
        rounds = self.environment.probe_rounds.filter(edge_failure__in=EDGE_OUTAGES, at__gte=latest.at - MAX_LOOKBACK)
        since = find_streak_start(rounds.order_by("-at").values_list("at", flat=True), latest.at, max_gap)
        if since == latest.at:  # wait for a second round
            return None
        outage = Problem(
            ProblemKind.INVALID_CERTIFICATE,
            key=self._get_edge_key(since),
            since=since,
            title=f"Invalid certificate in {self.environment}",
            figures=f"Visitors get a certificate error. {latest.detail}",
            cause=Cause.CERTIFICATE,
            impact=Impact.TOTAL if latest.is_fully_blocked else Impact.PARTIAL,
        )
        return replace(outage, is_new_outage=self._is_new_outage(outage))

    def _find_unreachable(self, latest: ProbeRound) -> Problem | None:
        if not latest.edge_failure or latest.edge_failure in EDGE_OUTAGES:
            return None
        times = self.environment.probe_rounds.order_by("at").values_list("at", flat=True)
        known_at = times.filter(edge_failure__in=["", *EDGE_OUTAGES], is_unreachable=False).last()
        since = times.filter(Q(at__gt=known_at) if known_at else Q()).first()
        if since is None or latest.at - since < MIN_UNREACHABLE_DURATION:
            return None
        return Problem(
            ProblemKind.UNREACHABLE,
            key=self._get_edge_key(since),
            since=since,
            title=f"{self.environment} could not be reached from the portal",
            figures=latest.detail,
            is_expected=self._is_under_maintenance(latest.at),
        )

    def _find_signed_out(self, latest: ProbeRound) -> Problem | None:
        paths = latest.signed_out_paths
        if not paths:
            return None
        since, path = min((self._find_first_rejection(path) or latest.at, path) for path in paths)
        if latest.at - since < MIN_UNREACHABLE_DURATION:
            return None
        return Problem(
            ProblemKind.SIGNED_OUT,
            key=f"signed-out:{self.environment.pk}:{since.timestamp():.0f}",
            since=since,
            title=f"Checks could not sign in to {self.environment}",
            figures=latest.responses[path]["detail"],
            is_expected=self._is_under_maintenance(latest.at),
        )

    def _find_first_rejection(self, path: str) -> datetime | None:
        """Return the first since the path last passed, so that an outage in between does not make it news again."""
        times = self.environment.probe_rounds.order_by("at").values_list("at", flat=True)
        passed_at = times.filter(paths__contains={path: {"failures": 0}}).last()
        rejections = times.filter(responses__contains={path: {"is_signed_out": True}})
        return rejections.filter(Q(at__gt=passed_at) if passed_at else Q()).first()

    def _get_edge_key(self, since: datetime) -> str:
        return f"unreachable:{self.environment.pk}:{since.timestamp():.0f}"

    def _is_under_maintenance(self, at: datetime) -> bool:
        return bool(find_maintenance([self.environment.pk], at))
