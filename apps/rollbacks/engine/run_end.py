"""Ends or halts a run: finished, blocked by a freeze, compensating, or waiting for an operator."""

from __future__ import annotations

from apps.accounts.permissions import NO_VISIBILITY
from apps.deployments.models import FreezeSwitch
from apps.deployments.services import lock_environment
from apps.releases.tracking import end_fix_blocks, lift_pin, poll_host_now
from apps.rollbacks import checklists, events, paused_runs, recovery
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine import served_release
from apps.rollbacks.engine.decisions import AskOperator
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.snapshot import is_unstarted
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.changes import describe_failure, get_changes, summarize
from apps.rollbacks.outcomes.commits.builds import find_build
from apps.rollbacks.outcomes.effects import makes_target_live, store_effects
from apps.rollbacks.outcomes.step_outcomes import summarise_outcomes
from apps.rollbacks.planning.effects import get_traits, list_switch_steps
from apps.rollbacks.planning.plan_types import StepSpec, load_plan
from apps.rollbacks.planning.shared_freezes import list_frozen_steps
from apps.rollbacks.states import (
    APPLIED_STATES,
    FINAL_STATES,
    STEP_IN_PROGRESS_STATES,
    RollbackState,
    StepKind,
    StepState,
)
from apps.rollbacks.transitions import record_run_event, transition_run, transition_step
from apps.rollbacks.verification import follow_up_checks
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event


def ask_operator(leased_run: LeasedRun, decision: AskOperator) -> None:
    """Stop the run for an operator's decision. Nothing is sent until then."""
    with leased_run.fenced_if_unchanged() as run:
        step = leased_run.steps[decision.position]
        if decision.is_refused:
            fail_if_unstarted(leased_run, step, decision.reason, decision.cause)
        is_planned = step.kind == StepKind.MANUAL and step.state in STEP_IN_PROGRESS_STATES
        mark_needs_operator(run, step, decision.reason, decision.cause, is_planned=is_planned)


def fail_if_unstarted(leased_run: LeasedRun, step: Step, reason: str, cause: Cause | None = None) -> None:
    """Fail a step of which no attempt has begun, instead of leaving it unknown. Call in a fenced transaction."""
    attempts = [attempt for attempt in leased_run.attempts if attempt.position == step.position]
    if step.state in (StepState.RUNNING, StepState.UNKNOWN) and all(map(is_unstarted, attempts)):
        transition_step(step, StepState.FAILED, message=reason, cause=cause)


def mark_needs_operator(
    run: Rollback, step: Step, reason: str, cause: Cause | None = None, *, is_planned: bool = False
) -> None:
    """Stop the run at this step until an operator decides. Call in a transaction that has locked the run's row.

    `is_planned` means that nothing went wrong: the run has reached a manual step.
    """
    is_automated_step_running = step.state in STEP_IN_PROGRESS_STATES and step.kind != StepKind.MANUAL
    if is_automated_step_running:
        transition_step(step, StepState.UNKNOWN, message=reason, cause=cause)
    elif cause and cause != step.cause:  # for example, undoing a finished step failed: keep its state, note the cause
        step.cause = cause
        update(step, ("cause",))
    transition_run(run, RollbackState.NEEDS_OPERATOR, reason=reason)
    record_run_event(
        events.NEEDS_OPERATOR,
        run,
        by=SYSTEM,
        title=run.title,
        reason=reason,
        position=step.position,
        is_planned=is_planned,
    )


def get_current_step(run: Rollback) -> Step:
    """Return the step at which a blocked run stops: the first unfinished one, or else the last."""
    steps = list(run.steps.all())
    return next((step for step in steps if not step.is_finished), steps[-1])


def record_blocked_by_freeze(leased_run: LeasedRun) -> None:
    """Record once that a freeze blocks the run. The run resumes automatically when the freeze is lifted."""
    with leased_run.fenced() as run:  # a transaction that requires this worker to still hold the lease
        paused_runs.start_wait(run)  # start timing how long the run is blocked
        run_events = Event.objects.filter(
            organisation_id=run.organisation_id, subject_kind="rollback", subject_id=str(run.pk)
        ).order_by("-id")
        freeze_kinds = {events.BLOCKED_BY_FREEZE.name, events.BLOCKED_BY_SHARED_FREEZE.name}
        last_event = run_events.first()
        if last_event and last_event.kind in freeze_kinds:
            return
        freeze_switch = FreezeSwitch.objects.get(environment_id=run.environment_id)
        # If this environment is not frozen itself, a step uses a provider account that it shares with a frozen one.
        # Everyone who sees the run can read its events, so the reason does not name that environment.
        frozen_steps = list_frozen_steps(run, leased_run.steps.values(), freeze_switch, NO_VISIBILITY)
        if frozen_steps and not freeze_switch.frozen:
            reason = frozen_steps[0].reason
            record_run_event(events.BLOCKED_BY_SHARED_FREEZE, run, by=SYSTEM, title=run.title, reason=reason)
        else:
            record_run_event(events.BLOCKED_BY_FREEZE, run, by=SYSTEM, title=run.title)


def start_compensation(leased_run: LeasedRun) -> None:
    """Switch the run to undoing its changes, last step first."""
    with leased_run.fenced() as run:
        run.compensating = True
        run.save(update_fields=["compensating"])
        record_run_event(events.COMPENSATING, run, by=SYSTEM, title=run.title)


def finish(leased_run: LeasedRun, state: str, reason: str) -> None:
    """Move the run to a final or paused state and apply the side effects: events, checklists, incident state."""
    has_manual_switch = any(
        step.is_manual_action and step.spec["serves_traffic"] for step in leased_run.planned_steps.values()
    )
    if state == RollbackState.SUCCEEDED and has_manual_switch:
        poll_host_now(leased_run.rollback.environment)  # only the host can confirm it, and stored effects are final
    with leased_run.fenced_if_unchanged() as run:  # a transaction that requires this worker to still hold the lease
        outcome_summary = ""  # what a failed or cancelled run had already changed
        if state in {RollbackState.CANCELLED, RollbackState.FAILED}:
            steps = list(run.steps.prefetch_related("attempts"))
            changes = get_changes(steps, load_plan(run))
            outcome_summary = f"{summarize(changes)} {describe_outcomes(steps)}".strip()
            if state == RollbackState.FAILED:
                reason = describe_failure(steps, changes) or reason

        if state == RollbackState.CANCELLED:
            reason = reason or _get_cancellation_reason(run)
            if run.state != RollbackState.CANCELLING:  # a run passes through this state before it is cancelled
                transition_run(run, RollbackState.CANCELLING)
        elif state == RollbackState.PAUSED:
            approval_validity = paused_runs.get_validity(run)
            reason = paused_runs.PAUSE_REASONS[approval_validity]
        reason = f"{reason} {outcome_summary}".strip()

        if state in FINAL_STATES:
            _close_running_steps(leased_run)
        transition_run(run, state, reason=reason)
        if state in FINAL_STATES:
            store_effects(run)
        _apply_end_effects(run, state, reason, outcome_summary)
    failpoint("finished")


def _apply_end_effects(run: Rollback, state: str, reason: str, outcome_summary: str) -> None:
    """Record that the run has paused or ended. If it has ended, also update its checklists and incident."""
    if state in {RollbackState.SUCCEEDED, RollbackState.FAILED} and run.purpose.affects_recovery:
        checklists.record_playbook_use(run)
    if state == RollbackState.PAUSED:
        record_run_event(events.PAUSED, run, by=SYSTEM, title=run.title, reason=reason)
    elif state == RollbackState.SUCCEEDED:
        _handle_success(run)
    elif state == RollbackState.CANCELLED:
        record_run_event(events.CANCELLED, run, by=SYSTEM, title=run.title, summary=outcome_summary)
        _handle_halt(run, reason)
    else:
        record_run_event(events.FAILED, run, by=SYSTEM, title=run.title, reason=reason)
        _handle_halt(run, reason)


def _close_running_steps(leased_run: LeasedRun) -> None:
    """Fail a running step that had some effect; return one that had none to pending."""
    applied_positions = {attempt.position for attempt in leased_run.attempts if attempt.state in APPLIED_STATES}
    for step in leased_run.steps.values():
        if step.state != StepState.RUNNING:
            continue
        if step.position in applied_positions:
            transition_step(step, StepState.FAILED, message="The run ended with this step partially completed.")
        else:
            transition_step(step, StepState.PENDING, message="The run ended before this step completed.")


def _handle_success(run: Rollback) -> None:
    record_run_event(events.SUCCEEDED, run, by=SYSTEM, title=run.title)
    if not run.is_unattended_drill:  # such a drill undoes its changes before it ends
        apply_follow_up(run)
    follow_up_checks.create_stages(run, load_plan(run).get("verification", []))
    recovery.end_after_run(run)


def apply_follow_up(run: Rollback) -> None:
    """After the run's changes are made, record the live release and open the follow-up checklists."""
    plan = load_plan(run)
    if makes_target_live(run):
        switch_steps = list_switch_steps(plan, assume_switch=True)
        if _has_any_succeeded(run, [step for step in switch_steps if step.get("serves_traffic")] or switch_steps):
            served_release.record_target_live(run)  # for a roll-forward, this also unblocks deployments
    # A staged build must not lift the earlier rollback's pin, and a live one has already lifted it.
    elif run.purpose.deploys_fix and find_build(run.steps.all()) is None:
        deploying_steps = [step for step in plan["steps"] if get_traits(step).may_deploy]
        if not deploying_steps or _has_any_succeeded(run, deploying_steps):
            lift_pin(run.environment, by=SYSTEM, rollback=run)
        if _has_any_succeeded(run, deploying_steps):
            environment = lock_environment(run.environment)
            end_fix_blocks(environment, environment.fix_blocks, by=SYSTEM, reason=f"{run.reference} deployed a fix.")
    checklists.open_checklists(run, "after")
    checklists.open_documentation_checklist(run)


def _has_any_succeeded(run: Rollback, specs: list[StepSpec]) -> bool:
    return run.steps.filter(position__in=[spec["position"] for spec in specs], state=StepState.SUCCEEDED).exists()


def _handle_halt(run: Rollback, reason: str) -> None:
    """After a failed or cancelled run, open the post-rollback checklist and stop the incident's recovery."""
    if run.steps.filter(started_at__isnull=False).exists():
        checklists.open_documentation_checklist(run)
    recovery.end_after_run(run, reason=reason)


def describe_outcomes(steps: list[Step]) -> str:
    """Summarise the run's effects: "Completed: steps 1, 2. Outcome unknown: step 4. Not completed: steps 5–7."."""
    return " ".join(f"{fact.label.capitalize()}: {fact.steps}." for fact in summarise_outcomes(steps).facts)


def _get_cancellation_reason(run: Rollback) -> str:
    """Return the reason given for the cancellation, as a sentence."""
    reason = Rollback.objects.values_list("reason", flat=True).get(pk=run.pk)
    return reason if not reason or reason.endswith((".", "!", "?")) else f"{reason}."
