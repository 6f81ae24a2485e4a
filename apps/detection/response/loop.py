"""The loop that responds to each environment.

Claim (transaction) → decide and act (no transaction) → store and report (transaction, only if the claim still holds).
Every pass starts from the stored state, so neither a restart nor a lost or repeated wake-up changes anything.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.core.leases import Lease, claim
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.detection import events
from apps.detection.alarms.detections import release_pages
from apps.detection.models import Watch
from apps.detection.pre_approvals import announce_suspension_change, announce_unknown_migrations
from apps.detection.response.actions import Decision
from apps.detection.response.decision import NOTHING, list_decisions
from apps.detection.response.forecast import Forecast, Forecaster, find_blocker
from apps.detection.response.notices import report_signed_out, track_failure
from apps.detection.response.responder import Responder
from apps.detection.response.state import EnvironmentState
from apps.detection.response.wakeups import RESPONSE_REQUESTED
from apps.health.models import Failure
from apps.rollbacks.diagnosis import Reason, RunPhase
from apps.rollbacks.models import EnvironmentResponse
from apps.rollbacks.outcomes import RunResult
from apps.timeline.audit_log import SYSTEM, record_event

CLAIM_DURATION = timedelta(minutes=2)  # if a worker dies, another continues after this
ONSET_INTERVAL = timedelta(seconds=10)
ONSET_PERIOD = timedelta(minutes=5)
ACTIVE_INTERVAL = timedelta(seconds=30)
FORECAST_INTERVAL = timedelta(minutes=10)
BATCH_SIZE = 20
MAX_PROBLEM_LENGTH = 500
PROPOSAL_REASONS = (Reason.RUN_IN_PROGRESS, Reason.AWAITING_APPROVAL, Reason.ALREADY_PROPOSED)


def get_due_responses() -> QuerySet[EnvironmentResponse]:
    due = EnvironmentResponse.objects.filter(next_check_at__lte=Now())
    return due.filter(Q(leased_until=None) | Q(leased_until__lte=Now()))


@periodic_task("respond to failures", interval_seconds=2, due=[get_due_responses], wake_on=RESPONSE_REQUESTED)
def respond_to_due_environments() -> int:
    """Respond to the environments that are due, and return their number."""
    environment_ids = get_due_responses().order_by("next_check_at").values_list("environment", flat=True)
    return sum(process_each(environment_ids, respond, limit=BATCH_SIZE, lease=CLAIM_DURATION))


def respond(environment_id: UUID) -> bool:
    """Decide and act once. Return False if the environment is not due, or another worker has it."""
    due = get_due_responses().filter(environment=environment_id)
    lease = claim(due, "leased_until", CLAIM_DURATION, is_woken=False)
    if lease is None:
        return False
    responder = Responder(environment_id)
    try:
        responder.act()
    finally:
        forecasts = Forecaster(responder.snapshot).forecast()
        _store(lease, responder, forecasts)
    # During a failure, its own messages say why a rollback waits. A new release may not have reported yet.
    is_settled = not (responder.state.is_being_verified or list_decisions(responder.state))
    for watch in responder.snapshot.watches.values():
        status = responder.snapshot.pre_approvals[watch.pk]
        announce_suspension_change(watch, status)
        if is_settled and status.is_active and status.pre_approval and forecasts[watch.pk].unknown_migrations:
            announce_unknown_migrations(watch, status.pre_approval, forecasts[watch.pk].unknown_migrations)
    return True


@transaction.atomic
def _store(lease: Lease[EnvironmentResponse], responder: Responder, forecasts: Mapping[UUID, Forecast]) -> None:
    snapshot, state = responder.snapshot, responder.state
    response = lease.lock()
    if response is None:
        return
    decisions = list_decisions(state)
    # An expired credential can last for days. As part of a failure, it would keep that open and hide the next one.
    failure = track_failure(snapshot.environment, state, [row for row in decisions if not row.is_signed_out])
    report_signed_out(snapshot.environment, decisions, state.now)
    for watch in snapshot.watches.values():
        _store_monitor_problem(watch, decisions)
    if state.evidence and not any(evidence.is_incomplete for evidence in state.evidence.values()):
        release_pages(snapshot.environment)

    decision = next(iter(decisions), NOTHING)
    response.decided_at = state.now
    response.problem = decision.problem.kind if decision.problem else ""
    response.cause = decision.cause if decision.problem else ""
    response.action = decision.action
    response.reason = decision.reason
    response.wait_reason = decision.wait_reason
    response.run_id = decision.run_id
    response.start_blocker = find_blocker(forecasts.values())
    response.leased_until = None
    if not response.is_woken:  # otherwise something changed during this pass, and it stays due
        response.next_check_at = _get_next_check(state, decisions, failure)
    response.save()


def _store_monitor_problem(watch: Watch, decisions: Sequence[Decision]) -> None:
    """Store why the monitor proposed nothing, and log a new obstacle on the incident."""
    decision = next((row for row in decisions if row.monitor_id == watch.pk), NOTHING)
    is_held_back = decision.raises_alarm or decision.reason in (Reason.NOT_REPRODUCED, Reason.UNCONFIRMED)
    reason = decision.why_not_started if is_held_back and decision.reason not in PROPOSAL_REASONS else ""
    if watch.problem == reason[:MAX_PROBLEM_LENGTH]:
        return
    Watch.objects.filter(pk=watch.pk).update(problem=reason[:MAX_PROBLEM_LENGTH])
    if decision.reason is Reason.NO_PLAN and decision.problem:
        details = {"playbook": watch.playbook.name, "because": reason}
        record_event(events.PROPOSAL_FAILED, watch, details, by=SYSTEM, incident=decision.problem.incident_id)


def _get_next_check(state: EnvironmentState, decisions: Sequence[Decision], failure: Failure | None) -> datetime | None:
    """Return when the decision may change without an event, or None if only `find_unhealthy` needs to look."""
    now = state.now
    is_onset = failure is None or (failure.reported_at is None and now - failure.started_at < ONSET_PERIOD)
    if (state.has_failing_checks and is_onset) or any(row.is_incomplete for row in state.evidence.values()):
        return now + ONSET_INTERVAL
    if failure or decisions:
        return now + ACTIVE_INTERVAL
    if any(run.is_automatic and run.phase is RunPhase.PROPOSED for run in state.runs):
        return now + ACTIVE_INTERVAL
    if not state.monitors:
        return None
    if state.failing_dependency or state.find_run(RunPhase.RUNNING) or state.find_result(RunResult.MEASURING):
        return now + ACTIVE_INTERVAL
    authorities = [monitor.authority for monitor in state.monitors if monitor.authority]
    if any(row.unproven_change and row.unproven_change.end >= now for row in authorities):
        return now + ACTIVE_INTERVAL
    deadlines = [at for row in authorities for at in (row.until, row.next_start_at) if at and at > now]
    return min([now + FORECAST_INTERVAL, *deadlines])
