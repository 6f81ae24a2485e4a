"""Turns conditions into problems: an outage, a bad certificate, no connection or no sign-in."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property

from apps.deployments.models import Environment
from apps.deployments.scheduling import find_maintenance
from apps.detection.alarms.correlation import CORRELATION_WINDOW, exceeds_severity_gap
from apps.detection.response.reporting import Ending
from apps.detection.response.state import EnvironmentState, Impact, Problem
from apps.health.conditions import (
    MAX_CERTIFICATE_GAP,
    MAX_LOOKBACK,
    CheckFigures,
    EdgeFigures,
    describe_condition,
    list_conditions,
)
from apps.health.models import Condition, ConditionKind, Failure, ProbeRound
from apps.health.outages import is_sustained, is_total_outage, list_streak_times, was_passing
from apps.health.periods import MAX_ROLLOUT_DURATION
from apps.health.round_queries import find_latest_round
from apps.health.samples import (
    MIN_RECOVERY_TIME,
    find_streak_start,
    is_stale,
)
from apps.health.status import MAX_NAMED_PATHS, Health
from apps.incidents.models import Incident, Severity
from apps.notifications.models import Notification
from apps.releases.dependencies import DependencyFailure, list_failures
from apps.rollbacks.diagnosis import Cause, ProblemKind, RunPhase
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.proposals import get_default_severity
from apps.timeline.clock_state import is_repeating_time

MIN_UNREACHABLE_DURATION = timedelta(minutes=3)
ALERT_LEAD = timedelta(minutes=5)  # an alert or a person can notice an outage before the checks do


@dataclass(frozen=True)
class SiteChecks:
    """An environment's synthetic checks. `state` has everything but the problems."""

    environment: Environment
    health: Health
    state: EnvironmentState

    def list_problems(self) -> list[Problem]:
        if self.state.is_healthy or not self.environment.public_url:
            return []
        latest = find_latest_round(self.environment)
        if latest is None or is_stale(self.environment, latest.at, self.state.now):
            return []
        problems = [self._find_outage(latest)]
        seen = [row for row in self._conditions if row.is_open and row.last_seen_at == latest.at]
        problems += [
            self._find_invalid_certificate(row, latest) for row in seen if row.kind == ConditionKind.CERTIFICATE
        ]
        lasting = [
            row
            for row in seen
            if row.kind == ConditionKind.CONNECTION and latest.at - row.since >= MIN_UNREACHABLE_DURATION
        ]
        problems += [self._describe_unreachable(row, latest) for row in lasting if not row.subject]
        problems += [self._describe_signed_out(row, latest) for row in lasting if row.subject][:1]
        return [problem for problem in problems if problem]

    @cached_property
    def _conditions(self) -> list[Condition]:
        return list_conditions([self.environment.pk], self.state.now - MAX_LOOKBACK)[self.environment.pk]

    def _find_outage(self, latest: ProbeRound) -> Problem | None:
        checks = [row for row in self._conditions if row.is_open and row.kind == ConditionKind.CHECKS]
        failing = [row for row in checks if CheckFigures.from_condition(row).is_repeated]
        failure_times = self._list_failure_times(latest.at) if failing and self.health.has_failing_checks else []
        if not is_sustained(self.environment, failure_times):
            return None
        # Health lags behind a recovery, so the cause and any maintenance are those of the last failed round.
        dependency_failures = list_failures(self.environment, failure_times[0], self.state.now)
        outage = self._describe_outage(failing, failure_times, dependency_failures)
        if self._is_new_outage(outage):
            return self._join_incident(replace(outage, is_new_outage=True))
        # A streak bridges a short recovery, after which something else may have failed.
        max_gap = max(MIN_RECOVERY_TIME, timedelta(seconds=2 * self.environment.monitoring.interval_seconds))
        returned_at = find_streak_start(failure_times, failure_times[0], max_gap)
        if returned_at > outage.since and self._is_new_outage(replace(outage, since=returned_at)):
            later_times = [at for at in failure_times if at >= returned_at]
            if is_sustained(self.environment, later_times):
                outage = replace(self._describe_outage(failing, later_times, dependency_failures), is_new_outage=True)
            else:  # the open failure would otherwise take the new cause as its own
                outage = replace(outage, dependencies=frozenset())
        return self._join_incident(outage)

    def _describe_outage(
        self, failing: list[Condition], failure_times: list[datetime], dependency_failures: list[DependencyFailure]
    ) -> Problem:
        state, since = self.state, failure_times[-1]
        dependency = state.failing_dependency or next((row.description for row in dependency_failures), "")
        return Problem(
            ProblemKind.OUTAGE,
            key=f"outage:{self.environment.pk}:{since.timestamp():.0f}",
            since=since,
            title=f"Outage in {self.environment}",
            figures=" ".join(describe_condition(row, is_current=False) for row in failing[:MAX_NAMED_PATHS]),
            internal_note=dependency,
            cause=Cause.DEPENDENCY if dependency else Cause.UNKNOWN,
            release_id=self.environment.live_id if state.is_being_verified and not dependency else None,
            impact=Impact.TOTAL if is_total_outage(self.environment, failure_times) else Impact.PARTIAL,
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
        return was_passing(self.environment, live_since, until - MIN_RECOVERY_TIME)

    @cached_property
    def _recent_failures(self) -> list[Failure]:
        return list(self.environment.failures.order_by("-last_seen_at")[:2])

    def _list_failure_times(self, until: datetime) -> list[datetime]:
        """Return the current streak of failed rounds, latest first, without those of a deployment or a start-up."""
        # Otherwise one failed round would revive an outage whose end people have just been told of.
        ended = self.environment.failures.filter(ending__in=[Ending.RECOVERED, Ending.VERIFIED, Ending.RESOLVED])
        end_times = ended.filter(ended_at__range=(until - MAX_LOOKBACK, until)).values_list("ended_at", flat=True)
        earliest = max(self.state.period.start, until - MAX_LOOKBACK, *filter(None, end_times))
        return list_streak_times(self.environment, earliest, until)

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

    def _find_invalid_certificate(self, condition: Condition, latest: ProbeRound) -> Problem | None:
        since = condition.since
        max_gap = max(MAX_CERTIFICATE_GAP, timedelta(seconds=2 * self.environment.monitoring.interval_seconds))
        for earlier in reversed(self._conditions):
            if earlier.kind == condition.kind and earlier.has_recovered and since - earlier.last_seen_at <= max_gap:
                since = earlier.since
        if since == latest.at:  # wait for a second round
            return None
        outage = Problem(
            ProblemKind.INVALID_CERTIFICATE,
            key=self._get_edge_key(since),
            since=since,
            title=f"Invalid certificate in {self.environment}",
            figures=f"Visitors get a certificate error. {latest.detail}",
            cause=Cause.CERTIFICATE,
            impact=Impact.TOTAL if EdgeFigures.from_condition(condition).is_fully_blocked else Impact.PARTIAL,
        )
        return replace(outage, is_new_outage=self._is_new_outage(outage))

    def _describe_unreachable(self, condition: Condition, latest: ProbeRound) -> Problem:
        return Problem(
            ProblemKind.UNREACHABLE,
            key=self._get_edge_key(condition.since),
            since=condition.since,
            title=f"{self.environment} could not be reached from the portal",
            figures=latest.detail,
            is_expected=self._is_under_maintenance(latest.at),
        )

    def _describe_signed_out(self, condition: Condition, latest: ProbeRound) -> Problem:
        return Problem(
            ProblemKind.SIGNED_OUT,
            key=f"signed-out:{self.environment.pk}:{condition.since.timestamp():.0f}",
            since=condition.since,
            title=f"Checks could not sign in to {self.environment}",
            figures=latest.responses[condition.subject]["detail"],
            is_expected=self._is_under_maintenance(latest.at),
        )

    def _get_edge_key(self, since: datetime) -> str:
        return f"unreachable:{self.environment.pk}:{since.timestamp():.0f}"

    def _is_under_maintenance(self, at: datetime) -> bool:
        return bool(find_maintenance([self.environment.pk], at))
