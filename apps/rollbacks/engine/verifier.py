"""Verifies that a change took effect, using the provider, the public URL or the step's check."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from apps.core.clock import database_now
from apps.databases.schedule import request_read
from apps.deployments.models import Deployment
from apps.providers.runners import get_runners_in_use
from apps.releases.tracking import check_serving
from apps.rollbacks import causes, events
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine import promotion, served_release
from apps.rollbacks.engine.step_start import begin_next_step
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import get_owner_id
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Indicator, Rollback, Step, Worker
from apps.rollbacks.planning.approved_plan import PlannedStep, build_attempt_context
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.states import StepKind, StepState
from apps.rollbacks.transitions import record_run_event, transition_step
from apps.rollbacks.verification import error_baseline, hold_time, measured_window, provider_checks, row_counts
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM, DetailValue
from apps.timeline.event_kinds import EventKind
from rollback_portal.sdk.contract import ErrorCause, Verification, VerificationStatus
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.outcomes import sanitise_url

POLL_SECONDS = 1.5
RUNNER_RECONNECT_TIME = timedelta(seconds=30)
PASSING_BY_STATUS = {
    VerificationStatus.SATISFIED: True,
    VerificationStatus.NOT_YET: None,
    VerificationStatus.VIOLATED: False,
}
MARK_BY_STATUS = {
    VerificationStatus.SATISFIED: "done",
    VerificationStatus.NOT_YET: "running",
    VerificationStatus.VIOLATED: "failed",
}
PROVIDER_CHECK_SECONDS = 120  # one metric may take several provider requests


def verify(leased_run: LeasedRun, position: int) -> float:
    """Poll the step at `position` once and record the result. Return the seconds until the next poll."""
    planned_step = leased_run.planned_steps[position]
    step = leased_run.steps[position]
    if step.kind == StepKind.ACTION and step.state == StepState.RUNNING:
        _mark_verifying(leased_run, position)
    journal = Journal()  # collects the requests for the run's log
    if step.kind == StepKind.CHECK:
        verification = _run_check_step(leased_run, planned_step, journal)
    else:
        verification = _verify_action(leased_run, planned_step, journal)
        is_rolling_out = verification.status is VerificationStatus.NOT_YET and planned_step.spec.get("serves_traffic")
        if is_rolling_out and _is_being_undone(leased_run.rollback):  # do not make the undo wait for the timeout
            verification = replace(verification, status=VerificationStatus.VIOLATED)
        if verification.status is VerificationStatus.SATISFIED and planned_step.spec.get("promotes_build"):
            verification = promotion.add_live_build(leased_run, position, verification)

    if verification.status is VerificationStatus.SATISFIED and planned_step.spec.get("serves_traffic"):
        # The target release is now live. Recording that needs database reads, so lock the run's row in a transaction.
        with leased_run.fenced() as run:
            served_release.record_target_live(run)
            return _record_verification(leased_run, run, position, verification, journal)
    if verification.status is VerificationStatus.SATISFIED and verification.build:
        with leased_run.fenced() as run:
            served_release.record_build(run, leased_run.steps, position, verification.build)
            return _record_verification(leased_run, run, position, verification, journal)
    # Otherwise there are only writes, which are sent as one batch without waiting for the commit.
    return leased_run.write(
        lambda run: _record_verification(leased_run, run, position, verification, journal), deferred=True
    )


def _is_being_undone(run: Rollback) -> bool:
    return run.cancel_requested and Rollback.objects.active().filter(undoes_id=run.pk).exists()


def _record_verification(
    leased_run: LeasedRun, run: Rollback, position: int, verification: Verification, journal: Journal
) -> float:
    """Save one poll's result, and end the step if it has passed, failed or timed out.

    Return the seconds until the next poll, or 0 if the step has ended.
    """
    step = leased_run.steps[position]
    planned_step = leased_run.planned_steps[position]
    has_progress = _apply_readings(step, verification, planned_step)
    leased_run.write_log_lines(journal, position)

    # An error such as rejected credentials needs an operator, so further polling is pointless.
    provider_error = leased_run.build_cause(position, verification.cause, "verification")
    if provider_error and causes.is_fixable(provider_error) and verification.status is VerificationStatus.NOT_YET:
        _handle_denial(run, step, provider_error)
        return 0.0

    must_pass_for_seconds = planned_step.spec.get("holds_seconds")
    if must_pass_for_seconds:
        previous = hold_time.parse_progress(step.hold_progress)
        progress = _save_passing_time(step, previous, verification, must_pass_for_seconds)
        if not progress.is_complete:
            return _keep_polling_or_time_out(leased_run, run, step, verification, previous, progress)

    if verification.status is VerificationStatus.SATISFIED:
        transition_step(step, StepState.SUCCEEDED, message=verification.message)
        _record_step_result(events.STEP_SUCCEEDED, run, step)
        if planned_step.spec.get("repairs_schema") or find_restore_step([planned_step.spec]):
            request_read(run.environment)
        begin_next_step(leased_run)
        failpoint("verified")  # crash injection for tests
        return 0.0
    if _is_final_violation(step, verification):
        _mark_failed(run, step, verification.message)
        return 0.0

    seconds_left = _get_seconds_left(step, _get_timeout_start(leased_run, position))
    if seconds_left <= 0 and may_await_runner(step, verification):
        seconds_left = POLL_SECONDS
    if seconds_left <= 0:
        _handle_timeout(run, step, verification, provider_error)
        return 0.0
    update(step, ("indicators", "readings"))  # the fields that _apply_readings set
    if has_progress:
        record_run_event(events.STEP_OBSERVED, run, by=SYSTEM, position=position, message=verification.message)
    return min(_get_poll_interval(leased_run, position), seconds_left)  # the last poll is at the deadline


def may_await_runner(step: Step, verification: Verification) -> bool:
    """Return whether a poll may be inconclusive only because runners have not reconnected since the portal restarted.

    An outage can outlast the step's timeout, and the first poll after it would then be the last.
    """
    if verification.status is not VerificationStatus.NOT_YET or step.started_at is None:
        return False
    since = max(step.started_at, database_now() - RUNNER_RECONNECT_TIME)
    has_just_restarted = Worker.objects.filter(owner=get_owner_id(), started_at__gt=since).exists()
    return has_just_restarted and get_runners_in_use().filter(organisation=step.organisation_id).exists()


def _is_final_violation(step: Step, verification: Verification) -> bool:
    """Return True if the verification failed and further polling cannot change that."""
    if verification.status is not VerificationStatus.VIOLATED:
        return False
    is_row_count_check = bool(verification.counts)  # lost rows do not come back
    return step.kind == StepKind.ACTION or is_row_count_check  # other checks may still pass before they time out


def _get_poll_interval(leased_run: LeasedRun, position: int) -> float:
    planned_step = leased_run.planned_steps[position]
    if planned_step.is_provider_check:
        return provider_checks.get_poll_seconds(planned_step)
    if leased_run.steps[position].kind == StepKind.ACTION:
        return max(POLL_SECONDS, planned_step.provider.get_rollout_poll_seconds())
    # An error rate check sends many requests per poll, so poll it less often to spare the failing site.
    sends_many_requests = "failing_percent" in planned_step.spec.get("check", {})
    return provider_checks.MIN_POLL_SECONDS if sends_many_requests else POLL_SECONDS


def _save_passing_time(
    step: Step, previous: hold_time.HoldProgress | None, verification: Verification, required_seconds: float
) -> hold_time.HoldProgress:
    """Update how long a check has passed without interruption, out of `required_seconds`, and return that progress."""
    progress = hold_time.apply_poll(
        previous, PASSING_BY_STATUS[verification.status], database_now(), timedelta(seconds=required_seconds)
    )
    step.hold_progress = progress.as_row()
    update(step, ("readings", "hold_progress"))  # the caller has set the readings
    return progress


def _keep_polling_or_time_out(
    leased_run: LeasedRun,
    run: Rollback,
    step: Step,
    verification: Verification,
    previous: hold_time.HoldProgress | None,
    progress: hold_time.HoldProgress,
) -> float:
    """Handle a check that has not yet passed continuously for long enough. Return the seconds until the next poll."""
    timeout_start = _get_timeout_start(leased_run, step.position) or step.started_at or progress.polled_at
    if progress.will_time_out(timeout_start, timedelta(seconds=step.timeout_seconds)):
        summary = f"The check did not pass continuously for {format_duration(progress.required)}."
        _handle_check_timeout(run, step, verification.status, f"{summary} {verification.message}")
        return 0.0  # the step has ended, so there is nothing to wait for

    _record_hold_change(run, step, previous, progress, verification.message)
    is_passing = progress.passing_since is not None
    return progress.next_poll_seconds if is_passing else _get_poll_interval(leased_run, step.position)


def _record_hold_change(
    run: Rollback, step: Step, previous: hold_time.HoldProgress | None, progress: hold_time.HoldProgress, message: str
) -> None:
    """Record an event if a check that must pass continuously has just started or stopped passing, or fails at once."""
    was_passing = previous is not None and previous.passing_since is not None
    is_passing = progress.passing_since is not None
    if previous is None and not is_passing:  # open pages would otherwise show no result until the timeout
        _record_step_event(events.STEP_OBSERVED, run, step, message=message)
    if is_passing and not was_passing:
        _record_step_event(events.HOLD_STARTED, run, step, needed=format_duration(progress.required), message=message)
    if previous and was_passing and not is_passing:
        _record_step_event(
            events.HOLD_INTERRUPTED, run, step, held=format_duration(previous.passed_for), message=message
        )


def fail_step(leased_run: LeasedRun, position: int, message: str, cause: Cause | None = None) -> None:
    with leased_run.fenced() as run:
        _mark_failed(run, leased_run.steps[position], message, cause)


def _mark_verifying(leased_run: LeasedRun, position: int) -> None:
    with leased_run.fenced() as run:
        step = leased_run.steps[position]
        transition_step(step, StepState.VERIFYING)
        record_run_event(events.STEP_ACCEPTED, run, by=SYSTEM, position=step.position)


def _verify_action(leased_run: LeasedRun, planned_step: PlannedStep, journal: Journal) -> Verification:
    """Verify each item that the action changed (`parts`) and, if it switches traffic, the public URL."""
    if not planned_step.parts and planned_step.spec["role"] == "flags":
        return Verification(VerificationStatus.SATISFIED, "No feature flags were reported, so none were changed.")
    verifications = [_verify_part(leased_run, planned_step, part, journal) for part in planned_step.parts]
    if planned_step.spec["serves_traffic"] and leased_run.rollback.environment.has_version_check:
        verifications.append(verify_at_public_url(leased_run.rollback, leased_run.rollback.target, journal))
    return merge_verifications(verifications)


def verify_at_public_url(rollback: Rollback, deployment: Deployment, journal: Journal) -> Verification:
    with journal.capture():
        serving_result = check_serving(rollback.environment, deployment)
    journal.add_line(serving_result.text)
    status = VerificationStatus.SATISFIED if serving_result.proof == "satisfied" else VerificationStatus.NOT_YET
    display_line = (MARK_BY_STATUS[status], serving_result.text)
    return Verification(status, serving_result.text, readings=(display_line,))


def _verify_part(leased_run: LeasedRun, planned_step: PlannedStep, part: str, journal: Journal) -> Verification:
    """Ask the provider whether one part of the step, such as one feature flag, has taken effect."""
    attempts = leased_run.get_attempts(planned_step.position, "apply", part)
    # Verification has no attempt of its own. It uses a placeholder ID and the attempts that applied the change.
    attempt_context = build_attempt_context(
        leased_run.rollback, planned_step, part, kind="apply", attempt_id="verification", earlier_attempts=attempts
    )
    with journal.capture():
        return planned_step.provider.verify(
            leased_run.get_access(planned_step), planned_step.build_call(part), attempt_context
        )


def merge_verifications(verifications: Sequence[Verification]) -> Verification:
    """Combine several results into one with the worst status. The readings (lines for display) of all are kept."""
    if not verifications:
        return Verification(VerificationStatus.SATISFIED, "No changes were needed.")
    worst_first = [VerificationStatus.VIOLATED, VerificationStatus.NOT_YET, VerificationStatus.SATISFIED]
    worst = min(verifications, key=lambda verification: worst_first.index(verification.status))
    messages = [verification.message for verification in verifications if verification.status is worst.status]
    unique_messages = dict.fromkeys(messages)

    readings: list[tuple[str, str]] = []
    for verification in verifications:
        default_reading = (MARK_BY_STATUS[verification.status], verification.message)
        readings += verification.readings or [default_reading]
    return replace(
        worst, message=" ".join(unique_messages), readings=tuple(readings), cause=_select_cause(verifications)
    )


def _select_cause(verifications: Sequence[Verification]) -> ErrorCause | None:
    """Return the first error cause, preferring one that an operator can fix."""
    error_causes = [verification.cause for verification in verifications if verification.cause]
    for cause in error_causes:
        if cause.is_fixable:
            return cause
    return error_causes[0] if error_causes else None


def _run_check_step(leased_run: LeasedRun, planned_step: PlannedStep, journal: Journal) -> Verification:
    """Run a check step once, through its provider or against a URL."""
    if planned_step.is_provider_check:
        return _run_provider_check_step(leased_run, planned_step, journal)
    with journal.capture():
        url_result = error_baseline.run_url_check(leased_run.rollback, planned_step.spec["check"])
    journal.add_line(url_result.message)
    if url_result.is_unknown:
        message = f"The check could not run, so the service's state is unknown. {url_result.message}"
        return Verification(VerificationStatus.NOT_YET, message, url_result.readings)
    status = VerificationStatus.SATISFIED if url_result.ok else VerificationStatus.VIOLATED
    return Verification(status, url_result.message, url_result.readings)


def _run_provider_check_step(leased_run: LeasedRun, planned_step: PlannedStep, journal: Journal) -> Verification:
    access = leased_run.get_access(planned_step)
    leased_run.heartbeat.start_phase(PROVIDER_CHECK_SECONDS)  # keep renewing the lease for up to this long
    with journal.capture():
        last_change_at = measured_window.get_last_change_at(leased_run.planned_steps, leased_run.steps.values())
        baseline = leased_run.steps[planned_step.position].baseline
        result = provider_checks.run_provider_check(planned_step, access, baseline, last_change_at)
    journal.add_line(f"{planned_step.provider.name}: {result.message}")
    return provider_checks.to_verification(result)


def _apply_readings(step: Step, verification: Verification, planned_step: PlannedStep) -> bool:
    """Copy a verification's results onto the step without saving. Return True if more result lines pass than before.

    `step.readings` holds the result lines shown to users, `step.baseline` the values kept for later use,
    and `step.indicators` the statuses shown beside the step.
    """
    passed_before = sum(reading["mark"] == "done" for reading in step.readings)
    step.readings = [{"mark": mark, "text": text} for mark, text in verification.readings]
    if verification.counts:  # row counts, to compare with those taken before the run's changes
        step.baseline = row_counts.add_comparison(
            step.baseline, verification.counts, planned_step.spec["check"]["parameters"]
        )
    if verification.merge_commit:
        step.baseline = {**step.baseline, "merge_commit": verification.merge_commit}
    if verification.workflow_url:
        url = sanitise_url(verification.workflow_url)
        step.baseline = {**step.baseline, "workflow_url": url, "workflow_commit": verification.workflow_commit}
    if step.kind == StepKind.ACTION:
        indicator: Indicator = {
            "state": MARK_BY_STATUS[verification.status],
            "text": verification.message,
            "at": database_now().isoformat(),
        }
        step.indicators = {**step.indicators, "serving": indicator}  # shows whether the change has taken effect
    passed_now = sum(reading["mark"] == "done" for reading in step.readings)
    return passed_now > passed_before


def _get_timeout_start(leased_run: LeasedRun, position: int) -> datetime | None:
    """Return when the timeout starts for a check such as "error rate over 5 minutes", or None for any other step.

    Such a metric lags, so the timeout starts only once it has enough data from after the run's last change.
    """
    planned_step = leased_run.planned_steps[position]
    if not planned_step.is_provider_check or not measured_window.is_windowed(planned_step):
        return None
    changed_at = measured_window.get_last_change_at(leased_run.planned_steps, leased_run.steps.values())
    return measured_window.get_first_reading_at(planned_step, changed_at) if changed_at else None


def _get_seconds_left(step: Step, timeout_start: datetime | None) -> float:
    """Return the seconds until verification times out. Zero or negative once it has."""
    since = timeout_start or step.applied_at or step.started_at or database_now()
    return (since + timedelta(seconds=step.timeout_seconds) - database_now()).total_seconds()


def _handle_denial(run: Rollback, step: Step, cause: Cause) -> None:
    """Stop polling a provider that denies access. An optional step fails; any other waits for an operator."""
    if step.on_failure == "continue":
        _mark_failed(run, step, causes.describe(cause), cause)
        return
    _mark_unknown(run, step, causes.describe_with_advice(cause), cause)


def _handle_timeout(run: Rollback, step: Step, verification: Verification, cause: Cause | None) -> None:
    """End a step that timed out. A required action that is still unverified waits for an operator."""
    if step.kind == StepKind.CHECK:
        _handle_check_timeout(run, step, verification.status, verification.message, cause)
    elif step.on_failure == "continue":
        _mark_failed(run, step, verification.message, cause)
    else:
        _mark_unknown(run, step, f"The request was accepted, but verification timed out. {verification.message}", cause)


def _handle_check_timeout(
    run: Rollback, step: Step, last_status: VerificationStatus, message: str, cause: Cause | None = None
) -> None:
    """End a check that timed out, as failed or as unknown (which waits for an operator)."""
    # Undoing a real rollback restores the bad release, so an inconclusive check must not trigger it.
    # An unattended drill is exempt, because it always undoes its changes.
    would_undo_real_rollback = step.on_failure == "compensate" and not run.is_unattended_drill
    if would_undo_real_rollback and last_status is not VerificationStatus.VIOLATED:
        _mark_unknown(run, step, f"{message} Nothing was undone.", cause)
    else:
        _mark_failed(run, step, message, cause)


def _mark_unknown(run: Rollback, step: Step, message: str, cause: Cause | None) -> None:
    transition_step(step, StepState.UNKNOWN, message=message, cause=cause)
    _record_step_result(events.STEP_OBSERVED, run, step)


def _mark_failed(run: Rollback, step: Step, message: str, cause: Cause | None = None) -> None:
    transition_step(step, StepState.FAILED, message=message, cause=cause)
    _record_step_result(events.STEP_CONTINUED if step.on_failure == "continue" else events.STEP_FAILED, run, step)


def _record_step_result(event_kind: EventKind, run: Rollback, step: Step) -> None:
    details: dict[str, Any] = {"message": step.message, "state": step.state}
    if compared_counts := step.baseline.get("compared"):  # the result of a row count check
        details["counts"] = compared_counts
    _record_step_event(event_kind, run, step, **details)


def _record_step_event(event_kind: EventKind, run: Rollback, step: Step, **details: DetailValue) -> None:
    record_run_event(event_kind, run, by=SYSTEM, position=step.position, name=step.name, **details)
