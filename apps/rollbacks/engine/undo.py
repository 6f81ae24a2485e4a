"""Verifies that a compensated step is really undone. A provider accepting the inverse request is not proof."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from apps.core.clock import database_now
from apps.deployments.models import Deployment
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks import causes, events
from apps.rollbacks.engine import run_end, served_release
from apps.rollbacks.engine.verifier import POLL_SECONDS, may_await_runner, merge_verifications, verify_at_public_url
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, build_attempt_context
from apps.rollbacks.planning.formatting import as_sentence, get_executor_name
from apps.rollbacks.planning.time_limits import get_undo_timeout_seconds
from apps.rollbacks.states import APPLIED_STATES
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import ActionCall, Verification, VerificationStatus
from rollback_portal.sdk.shared.hosting.state import RestorePoint

MIN_UNDO_TIMEOUT_SECONDS = 60.0  # also for instant actions


def verify(leased_run: LeasedRun, position: int) -> float:
    """Poll once whether a step's undo has taken effect, and return the seconds to wait before the next poll.

    Returns 0 if no further poll is needed, because the undo has succeeded, failed or timed out.
    """
    planned_step = leased_run.planned_steps[position]
    journal = Journal()
    calls = _get_accepted_undo_calls(leased_run, planned_step)
    verification = _verify_calls(leased_run, planned_step, calls, journal)
    with leased_run.fenced_if_unchanged() as run:  # a transaction; raises if the run changed or has a new worker
        step = leased_run.steps[position]
        now = database_now()
        leased_run.write_log_lines(journal, position)
        if verification.status is VerificationStatus.SATISFIED:
            _mark_compensated(run, step, verification)
            _record_restored_release(run, planned_step, calls)
            return 0.0

        if step.undo_until is None:  # the first poll sets the deadline
            undo_actions = [planned_step.provider.action(call.action) for call in calls.values()]
            timeout_seconds = max(get_undo_timeout_seconds(planned_step.spec, action) for action in undo_actions)
            step.undo_until = now + timedelta(seconds=max(timeout_seconds, MIN_UNDO_TIMEOUT_SECONDS))
            record_run_event(events.UNDO_ACCEPTED, run, by=SYSTEM, position=position, name=step.name)
        elif step.undo_until <= now and not run.cancel_requested and may_await_runner(step, verification):
            step.undo_until = now + timedelta(seconds=POLL_SECONDS)
        seconds_left = (step.undo_until - now).total_seconds()
        cause = leased_run.build_cause(position, verification.cause, "verification")
        # Polling again cannot help if an operator must first fix something, such as rejected credentials.
        has_failed = verification.status is VerificationStatus.VIOLATED or causes.is_fixable(cause)
        has_timed_out = seconds_left <= 0
        if has_failed or has_timed_out:
            step.undo_until = now  # expire the deadline, so that the undo no longer counts as pending
            if not run.cancel_requested:  # a cancelled run names the step in its final summary instead
                run_end.mark_needs_operator(run, step, _describe_unverified_undo(planned_step, verification), cause)
            seconds_left = 0.0  # stop polling
        step.save(update_fields=["undo_until"])
        poll_seconds = max(POLL_SECONDS, planned_step.provider.get_rollout_poll_seconds())
        return min(seconds_left, poll_seconds)


def _record_restored_release(run: Rollback, planned_step: PlannedStep, calls: Mapping[str, ActionCall]) -> None:
    """Record the release that the step's undo calls made live again, if any."""
    for call in calls.values():
        if restored_release := _find_restored_release(run, planned_step, call):
            served_release.record_restored_release(run, restored_release)
            return


def _get_accepted_undo_calls(leased_run: LeasedRun, planned_step: PlannedStep) -> dict[str, ActionCall]:
    """Return the undo calls that the provider accepted, keyed by the part of the step (such as a flag) they undo."""
    calls = {}
    for part in planned_step.parts:
        call = planned_step.build_undo_call(part)
        attempts = leased_run.get_attempts(planned_step.position, "compensate", part)
        if call and any(attempt.state in APPLIED_STATES for attempt in attempts):
            calls[part] = call
    return calls


def _verify_calls(
    leased_run: LeasedRun, planned_step: PlannedStep, calls: Mapping[str, ActionCall], journal: Journal
) -> Verification:
    """Verify a step's undo calls with the provider and, if traffic is switched back, at the public URL.

    `calls` has one entry for each separately applied part of the step, such as each feature flag.
    """
    access = leased_run.get_access(planned_step)
    verifications = []
    for part, call in calls.items():
        undo_attempts = leased_run.get_attempts(planned_step.position, "compensate", part)
        attempt_context = build_attempt_context(
            leased_run.rollback,
            planned_step,
            part,
            kind="compensate",  # the stored name for an undo
            attempt_id="verification",  # a placeholder, because verifying creates no attempt
            earlier_attempts=undo_attempts,
        )
        with journal.capture():
            provider_verification = planned_step.provider.verify(access, call, attempt_context)
        verifications.append(provider_verification)
        journal.add_line(f"{planned_step.provider.name}: {provider_verification.message}")

        restored_release = _find_restored_release(leased_run.rollback, planned_step, call)
        if restored_release is None or not leased_run.rollback.environment.has_version_check:
            continue
        is_traffic_split = bool(RestorePoint.load(call.parameters).split)
        if not is_traffic_split:  # otherwise any of several releases may answer at the public URL
            verifications.append(verify_at_public_url(leased_run.rollback, restored_release, journal))
    return merge_verifications(verifications)


def _find_restored_release(run: Rollback, planned_step: PlannedStep, call: ActionCall) -> Deployment | None:
    """Return the release that the undo makes live again, if the step switched traffic and the release is known."""
    if not planned_step.provider.action(call.action).serves_traffic:
        return None
    # An undo can restore a traffic split, such as 90/10. If the release from before the run has a share, report that.
    if run.previous and run.previous.reference in RestorePoint.load(call.parameters).split:
        return run.previous
    # Try the image digest first, because deployments of different images can share one provider reference.
    restored = ReleaseIdentity(image_digest=str(call.parameters.get("image_digest") or ""))
    if run.previous and restored.has_same_digest(ReleaseIdentity.from_deployment(run.previous)):
        return run.previous
    reference = str(call.parameters.get("deployment", ""))
    return run.environment.deployments.filter(reference=reference).first()


def _mark_compensated(run: Rollback, step: Step, verification: Verification) -> None:
    step.compensated = True
    step.save(update_fields=["compensated"])
    record_run_event(
        events.COMPENSATED, run, by=SYSTEM, position=step.position, name=step.name, message=verification.message
    )


def _describe_unverified_undo(planned_step: PlannedStep, verification: Verification) -> str:
    """Explain that the undo was accepted, but production is unchanged or cannot be read."""
    return (
        f"{get_executor_name(planned_step.spec)} accepted the request to undo step {planned_step.position}, "
        f"but the undo could not be verified. {as_sentence(verification.message)} Undo the step manually and "
        "check again, or cancel the run to leave the change in place."
    )
