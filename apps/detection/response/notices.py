"""Stores each failure, and records what people are told as events. `communications` delivers them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, fields
from datetime import datetime
from uuid import UUID

from apps.core.clock import format_timestamp
from apps.deployments.models import Environment
from apps.deployments.services import resolve_deployment_id
from apps.detection import events
from apps.detection.response import reporting
from apps.detection.response.actions import Decision, Need
from apps.detection.response.reporting import FLAPPING_QUIET_PERIOD, Ending, Progress
from apps.detection.response.state import EnvironmentState, Impact, Problem
from apps.health.learned_pages import SINGLE_PAGE_WARNING
from apps.health.models import Failure
from apps.rollbacks.diagnosis import ProblemKind
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.event_kinds import EventDetails

ENDING_TEXTS = {
    Ending.RECOVERED: "Its checks pass again.",
    Ending.VERIFIED: "{version} passed verification.",
    Ending.SMOKE_TEST_PASSED: "The smoke test that failed now passes on {version}. That alone does not verify it.",
    Ending.ROLLED_BACK: "It recovered after a rollback.",
    Ending.RESOLVED: "Its incident was resolved.",
    Ending.SUPERSEDED: "Another failure has begun since.",
    Ending.UNKNOWN: "The portal no longer tracks it, and has not measured a recovery.",
}
SIGNED_OUT_REMEDY = (
    "Sign in yourself, then test the secret headers in the monitoring settings. No release is verified until they work."
)
MEASURED_ENDINGS = (Ending.RECOVERED, Ending.VERIFIED, Ending.ROLLED_BACK)


@dataclass(frozen=True)
class FailureReport(EventDetails):
    """The details of FAILURE_REPORTED. An ID is "" if there is no such object."""

    failure_id: str
    deduplication_key: str
    problem: str  # a `ProblemKind`
    cause: str  # a `Cause`
    action: str  # an `Action`
    reason_code: str  # a `Reason`
    need: int  # a `Need`
    is_urgent: bool
    title: str
    summary: str
    next_step: str  # why no rollback started, for the audit log
    release_id: str
    run_id: str
    should_page: bool = False
    is_new_outage: bool = False  # so a page from before it was about something else


@dataclass(frozen=True)
class FailureEnd(EventDetails):
    """The details of FAILURE_ENDED."""

    failure_id: str
    ending: str  # an `Ending`
    environment: str
    summary: str
    started_at: str
    version: str  # of the live release


def track_failure(environment: Environment, state: EnvironmentState, decisions: Sequence[Decision]) -> Failure | None:
    """Open, report and end the environment's failure, and return it while it is open. The caller holds its lease."""
    problems = reporting.list_current_problems(decisions)
    failure = Failure.objects.filter(environment=environment, ended_at=None).first()
    # An outage inherits the causes of the failure that it supersedes, so that alternating causes count as flapping.
    causes = failure.causes if failure and any(problem.is_new_outage for problem in problems) else []
    if failure:
        progress = _load_progress(failure)
        if ending := Ending.UNKNOWN if environment.archived_at else reporting.find_ending(state, decisions, progress):
            _end(failure, environment, state, ending)
            failure = None
    if failure is None:
        if not problems:
            return None
        failure = Failure(organisation_id=environment.organisation_id, environment=environment)
        progress = _begin(environment, problems[0], state.now, causes)

    report = reporting.select_report(state, decisions, progress)
    for name, value in asdict(reporting.advance(state, problems, progress, report)).items():
        setattr(failure, name, value)
    failure.save()
    if report:
        _report(failure, environment, state, report)
    return failure


def report_signed_out(environment: Environment, decisions: Sequence[Decision], now: datetime) -> None:
    """Record once that the checks cannot sign in. The caller holds the environment's lease."""
    decision = next((row for row in decisions if row.is_signed_out and row.need), None)
    if decision is None or decision.problem is None:
        return
    problem = decision.problem
    reports = get_events_about(environment).filter(kind=events.CHECKS_SIGNED_OUT.name)
    if not reports.alias(time=corrected_time()).filter(time__gte=problem.since).exists():
        report = events.SignedOutReport(problem.key, problem.title, problem.details, SIGNED_OUT_REMEDY)
        record_event(events.CHECKS_SIGNED_OUT, environment, asdict(report), by=SYSTEM, occurred_at=now)


def _begin(environment: Environment, problem: Problem, now: datetime, causes: list[str]) -> Progress:
    recoveries = Failure.objects.filter(environment=environment, ending=Ending.RECOVERED, reported_at__isnull=False)
    is_relapse = problem.release_id is None and recoveries.filter(ended_at__gt=now - FLAPPING_QUIET_PERIOD).exists()
    return Progress(started_at=min(problem.since, now), last_seen_at=now, is_flapping=is_relapse, causes=causes)


def _load_progress(failure: Failure) -> Progress:
    values = {field.name: getattr(failure, field.name) for field in fields(Progress)}
    values["reported_need"] = Need(failure.reported_need)
    values["reported_impact"] = Impact(failure.reported_impact)
    values["release_id"] = failure.release_id and UUID(resolve_deployment_id(failure.release_id))
    return Progress(**values)


def _report(failure: Failure, environment: Environment, state: EnvironmentState, decision: Decision) -> None:
    problem, run = decision.problem, decision.run
    assert problem is not None
    # The first key is the problem's own, as in earlier versions, so that an upgrade announces nothing again.
    key = f"{problem.key}:{len(failure.report_keys)}" if failure.report_keys else problem.key
    failure.report_keys = [*failure.report_keys, key]
    failure.save(update_fields=["report_keys"])
    report = FailureReport(
        failure_id=str(failure.pk),
        deduplication_key=key,
        problem=problem.kind,
        cause=problem.cause,
        action=decision.action,
        reason_code=decision.reason,
        need=int(decision.need),
        is_urgent=_is_urgent(state, decision),
        should_page=reporting.should_page(state, decision),
        is_new_outage=problem.is_new_outage,
        title=problem.title,
        summary=problem.details,
        next_step=decision.note,
        release_id=str(problem.release_id or ""),
        run_id=str(run.id) if run else "",
    )
    incident_id = problem.incident_id or (run.incident_id if run else None)
    record_event(events.FAILURE_REPORTED, environment, asdict(report), by=SYSTEM, incident=incident_id)


def _is_urgent(state: EnvironmentState, decision: Decision) -> bool:
    problem = decision.problem
    if problem is None or not state.is_production:
        return False
    if state.has_failing_checks and state.notifies_outages:  # this report stands in for the outage's
        return True
    if problem.kind is ProblemKind.MET_TRIGGER:  # once it is confirmed, its incident's severity decides who is woken
        return decision.need is Need.CHECK
    return problem.kind is not ProblemKind.STUCK_ROLLOUT or problem.impact > Impact.NONE


def _end(failure: Failure, environment: Environment, state: EnvironmentState, ending: Ending) -> None:
    failure.ended_at = state.now
    failure.ending = ending
    failure.save(update_fields=["ended_at", "ending"])
    caveat = environment.jobs_caveat if ending in MEASURED_ENDINGS else ""
    if ending is Ending.VERIFIED and environment.live and environment.live.is_single_page_pass:
        caveat = f"{SINGLE_PAGE_WARNING} {caveat}"
    details = FailureEnd(
        failure_id=str(failure.pk),
        ending=ending,
        environment=str(environment),
        summary=f"{ENDING_TEXTS[ending].format(version=state.live_version)} {caveat}".rstrip(),
        started_at=format_timestamp(failure.started_at),
        version=state.live_version,
    )
    record_event(events.FAILURE_ENDED, environment, asdict(details), by=SYSTEM)
