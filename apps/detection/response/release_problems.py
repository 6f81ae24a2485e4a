"""Finds the problems that point at a release: a failed verification, a met trigger or a stuck rollout."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils.text import capfirst

from apps.core.clock import is_recent
from apps.core.compiled_queries import compiled_query
from apps.deployments.events import VERIFICATION_REQUESTED
from apps.deployments.models import (
    MONITORING_SOURCE,
    PUBLIC_URL_SOURCE,
    Deployment,
    Environment,
    VerificationState,
    format_variables,
)
from apps.detection.alarms.correlation import exceeds_severity_gap
from apps.detection.failed_releases.failed_verifications import (
    NOTICE_PREFIX,
    VerificationFailure,
    filter_events,
    find_first_live_failure,
    find_regression_during_outage,
)
from apps.detection.models import Watch
from apps.detection.monitors.trigger import AUTO, MAX_READING_GAP, OFF, TriggerState, get_period_key, get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.detection.response.reporting import QUIET_PERIOD
from apps.detection.response.state import Breach, EnvironmentState, Impact, Problem
from apps.health.metrics import METRIC_ROLES
from apps.health.models import IS_SMOKE_TEST_FAILURE, ReleaseObservation
from apps.health.regressions import have_symptoms_ended
from apps.health.round_queries import has_passed_since
from apps.health.samples import find_last_change
from apps.health.window import Interval
from apps.incidents.models import Incident, Severity
from apps.playbooks.definition import Trigger
from apps.playbooks.views import describe_trigger
from apps.releases.tracking import find_cause
from apps.releases.verification import began_during_outage, follows_failed_release
from apps.rollbacks.diagnosis import Cause, ProblemKind

MAX_VERDICT_AGE = timedelta(days=1)  # a team that keeps a failed release for longer has accepted it
METRIC_SETTLING_TIME = timedelta(minutes=10)  # by then, a wrong query would have breached its threshold


def find_verdict_problem(environment: Environment, state: EnvironmentState, severity: str) -> Problem | None:
    """Return what verification holds against the live release. `severity` is that of the incident it would get."""
    failure = find_first_live_failure(environment) or _find_regression(environment, state)
    if failure is None or state.now - failure.failed_at > MAX_VERDICT_AGE:
        return None
    if _is_dismissed(environment, severity, failure.failed_at):
        return None
    deployment = failure.deployment
    note = f"Changed variables: {format_variables(deployment.changed_variables)}." if deployment.env_changes else ""
    if failure.had_failing_dependency:
        kind, cause, doubt = ProblemKind.DEPENDENCY_REGRESSION, Cause.DEPENDENCY, ""
    else:
        kind, doubt = ProblemKind.FAILED_VERIFICATION, describe_doubt(environment, deployment, failure.failed_at)
        cause = Cause.UNKNOWN if doubt else _get_cause(deployment)
    return Problem(
        kind,
        key=f"{NOTICE_PREFIX}{failure.event_id}",
        since=failure.failed_at,
        title=failure.title,
        figures=failure.summary,
        internal_note=note,
        cause=cause,
        release_id=deployment.pk,
        doubt=doubt,
        is_smoke_test=failure.is_smoke_test,
    )


def _find_regression(environment: Environment, state: EnvironmentState) -> VerificationFailure | None:
    """Return a regression that a failing dependency left unexplained, while it is new or something still fails."""
    live = environment.live
    if live is None or live.verification_state not in (VerificationState.PENDING, VerificationState.INCONCLUSIVE):
        return None
    regression = find_regression_during_outage(live)
    if regression and (state.failing_dependency or state.now - regression.failed_at < QUIET_PERIOD):
        return regression
    return None


def have_smoke_tests_recovered(environment: Environment, now: datetime) -> bool:
    """Return whether only smoke tests failed a release during the open failure, and each passes on the live one."""
    started_at = environment.failures.filter(ended_at=None).values("started_at")[:1]
    observations = ReleaseObservation.objects.filter(live_period__environment=environment, finished_at__gte=started_at)
    failures = list(observations.filter(IS_SMOKE_TEST_FAILURE))
    if not failures or observations.filter(~IS_SMOKE_TEST_FAILURE, found_regression=True).exists():
        return False
    return all(have_symptoms_ended(failure, environment, now) for failure in failures)


def _get_cause(deployment: Deployment) -> Cause:
    return Cause.CONFIGURATION if deployment.is_configuration_change else Cause.RELEASE


def describe_doubt(environment: Environment, live: Deployment, failed_at: datetime) -> str:
    """Return a reason to doubt that the live release caused a verification to fail at that time, or ""."""
    period = environment.live_periods.filter(deployment=live, ended_at=None).first()
    if period is None:
        return f"It is unknown when {live.version} went live."
    replaced = environment.deployments.filter(rolled_back_to=live).exclude(rolled_back_by="")
    pins = environment.pins.filter(deployment=live, lifted_at=None)  # a pin also follows new variables or flags
    if replaced.exists() or (pins.exists() and not live.reconfigures_release()):
        return f"{live.version} was itself restored by a rollback."
    if filter_events(live, VERIFICATION_REQUESTED).filter(time__range=(period.started_at, failed_at)).exists():
        return f"{live.version} was already live when this verification was requested."
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, *METRIC_ROLES], failed_at)
    if changed_at and changed_at > period.started_at:
        sources = "The public URL, the version endpoint or a monitoring connection"
        return f"{sources} changed after {live.version} went live."
    # If the previous release also failed, this one is a fix that did not work.
    if began_during_outage(period) and not follows_failed_release(period):
        return f"Synthetic checks were already failing before {live.version} went live."
    return ""


def find_unproven_change(environment: Environment, since: datetime, now: datetime) -> Interval | None:
    """Return the time in which a change to what is measured, under the live release and after `since`, is suspect.

    A lone user's pre-approval survives such a change, but a mistyped path must not roll back a healthy release.
    """
    since = max(since, environment.live_since or since)
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, MONITORING_SOURCE], now)
    if changed_at and changed_at > since and environment.public_url and not has_passed_since(environment, changed_at):
        return Interval(changed_at, now)
    changed_at = find_last_change(environment, METRIC_ROLES, now)
    return Interval(changed_at, changed_at + METRIC_SETTLING_TIME) if changed_at and changed_at > since else None


def find_stuck_rollout(environment: Environment, now: datetime) -> Problem | None:
    deployment = environment.stuck_release
    if deployment is None:
        return None
    return Problem(
        ProblemKind.STUCK_ROLLOUT,
        key=f"rollout-stuck:{deployment.pk}:{deployment.verification_attempt}",
        since=environment.waiting_since or now,
        title=f"The rollout of {deployment.version} to {environment} stalled",
        figures=environment.stuck_reason,
        cause=_get_cause(deployment),
        release_id=deployment.pk,
        impact=Impact.TOTAL if environment.is_waiting_to_start else Impact.NONE,
        is_known=find_cause(environment, deployment).is_target,  # the run reports its own outcome
    )


def find_breach(watch: Watch, state: EnvironmentState) -> Breach | None:
    """Return one met trigger: the last that may start a rollback, or else the last that may propose one."""
    breaches = []
    for trigger in list_triggers(watch):
        key = get_trigger_key(trigger)
        mode = watch.modes.get(key, AUTO)
        if mode == OFF or key not in watch.trigger_states:
            continue
        reading = TriggerState.from_json(watch.trigger_states[key])
        # A reading from before the portal saw a deployment begin may show that deployment's downtime.
        is_current = reading.period == get_period_key(state.period) and is_recent(
            reading.at, state.now, MAX_READING_GAP
        )
        if reading.met and is_current:
            problem = _describe_breach(watch, trigger, reading, state)
            if not _is_dismissed(watch.environment, watch.severity, problem.since):
                breaches.append(Breach(problem, key, may_start=mode == AUTO))
    return max(reversed(breaches), key=lambda breach: breach.may_start, default=None)


def _describe_breach(watch: Watch, trigger: Trigger, reading: TriggerState, state: EnvironmentState) -> Problem:
    since = reading.breach_started_at or reading.at
    duration_note = f" Sustained for {trigger.for_minutes} min." if trigger.for_minutes else ""
    return Problem(
        ProblemKind.MET_TRIGGER,
        key=f"trigger-met:{watch.pk}:{since.timestamp():.0f}",
        since=since,
        title=trigger.text or capfirst(describe_trigger(trigger)),
        figures=f"{trigger.text or describe_trigger(trigger)}. {reading.text}{duration_note}",
        cause=Cause.DEPENDENCY if state.failing_dependency else Cause.UNKNOWN,
        release_id=watch.environment.live_id,
    )


def _is_dismissed(environment: Environment, severity: str, since: datetime) -> bool:
    """Return whether someone has resolved an incident about a problem that began at `since`."""
    # An incident that was left open under an earlier release is about that release.
    return bool(
        _fetch_dismissals(environment.pk, since, min(since, environment.live_since or since), severity=severity)
    )


@compiled_query
def _fetch_dismissals(
    environment_id: UUID, since: datetime, declared_since: datetime, *, severity: str
) -> QuerySet[Incident]:
    # An incident covers the problem if it is not much less severe, or if a breached threshold was recorded on it.
    comparable = [value for value in Severity.values if not exceeds_severity_gap(severity, value)]
    is_severe_enough = Q(severity__in=comparable) | Q(detection__severity__in=comparable)
    resolved = (
        Incident.objects.unmerged().affecting(environment_id).filter(resolved_at__gte=since, drill=None).only("pk")
    )
    is_about_release = Q(declared_at__gte=declared_since)
    return resolved.filter((is_severe_enough & is_about_release) | Q(detection__last_triggered_at__gte=since))
