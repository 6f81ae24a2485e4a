"""Lists an operator's options for a stuck step, safest first, with a reason for each disabled one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from django.utils.text import capfirst

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import get_role_names
from apps.approvals.rules import describe_requirement
from apps.approvals.views import build_preview_card
from apps.core.exceptions import ALLOWED
from apps.providers import registry
from apps.rollbacks import permissions
from apps.rollbacks.engine.late_results import is_late_success
from apps.rollbacks.interventions.new_credentials import is_only_blocker, needs_break_glass
from apps.rollbacks.interventions.requests import evaluate_policy, preview_request, retry_may_duplicate
from apps.rollbacks.interventions.results import get_dependency_reason, is_approval_denied, list_undoable_positions
from apps.rollbacks.interventions.resume_point import awaits_resume, is_next_to_undo
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.outcomes.step_outcomes import OutcomeSummary, format_ranges, summarise_outcomes
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.replaced_credentials import CredentialReplacement, find_replacement
from apps.rollbacks.planning.title import get_run_noun
from apps.rollbacks.progress.pending_cleanup import (
    annotate_cleanup,
    get_required_cleanup,
    is_abandoned,
    list_active_toggles,
)
from apps.rollbacks.states import (
    FINAL_STATES,
    STEP_IN_PROGRESS_STATES,
    STUCK_STEP_STATES,
    RollbackState,
    StepKind,
    StepState,
)
from apps.rollbacks.step_requests import ADOPT_KIND, RETRY_KIND, SKIP_KIND
from rollback_portal.text import join_names, pluralise

OPTION_LABELS = {
    "retry": "Retry",
    "skip": "Skip",
    "adoption": "Mark as done",
    "compensation": "Undo",
    "cancellation": "Cancel",
}


@dataclass(frozen=True)
class StepOption:
    """One operator option: its effect, who must approve it and, if it is disabled, why."""

    name: str
    title: str
    text: str
    who: str = "No approval needed"
    request_kind: str = ""  # of the approval request that it needs, if any
    unsaved_request: ApprovalRequest | None = None
    unavailable_reason: str = ""
    evidence: bool = False
    icon: str = "check"
    short_title: str = ""
    is_suggested: bool = False  # highlighted and preselected; never for a choice that rests on an unknown outcome
    is_immediate: bool = False  # safe to apply with one press: it needs no approval and cannot repeat an effect

    @property
    def approval_card(self) -> dict[str, Any] | None:
        return build_preview_card(self.unsaved_request) if self.unsaved_request else None

    @property
    def label(self) -> str:
        """The name of the option on a button or in a message."""
        return self.short_title or OPTION_LABELS[self.name]


def list_options(rollback: Rollback, step: Step, person: Person | None, *, in_browser: bool = True) -> list[StepOption]:
    """Return what an operator can do about a step, disabled options last. Permissions are checked only for `person`."""
    denial_reason = _get_denial_reason(rollback, step, person)
    if is_in_hold_period(rollback, step):  # a check has passed and must keep passing for a while; offer to skip that
        build_option = _build_end_early_option if step.can_end_early else _build_skip_option
        choices = [build_option(rollback, step, denial_reason)]
    elif awaits_resume(rollback, step):  # the run has stopped here, and only needs to be resumed
        choices = _list_resume_options(rollback, step, denial_reason)
    elif is_approval_denied(step):
        choices = _list_unapproved_step_options(rollback, step, denial_reason)
    elif step.kind == StepKind.MANUAL:
        choices = _list_manual_step_options(rollback, step, denial_reason)
    else:
        choices = _list_automated_step_options(rollback, step, denial_reason)

    if rollback.state == RollbackState.NEEDS_OPERATOR:
        replacement = find_replacement(rollback, step.position)  # set if the step's credentials were replaced
        if replacement:  # accepting the new credentials takes the place of a plain retry
            choices = [choice for choice in choices if choice.name != "retry"]
            choices.insert(0, _build_credentials_option(rollback, step, person, replacement, in_browser=in_browser))
    choices = [_add_approvers(choice, rollback, step, person) for choice in choices]
    choices.append(_build_cancel_option(rollback, denial_reason))
    return sorted(choices, key=lambda choice: bool(choice.unavailable_reason))


def _get_denial_reason(rollback: Rollback, step: Step, person: Person | None) -> str:
    """Return why the person cannot make a decision about the step now, or "" if they can."""
    permission = permissions.may_operate(person, rollback) if person else ALLOWED
    if not permission and permission.reason:
        return permission.reason
    # In its hold period, a check has passed and must keep passing for a while. An operator may skip that wait.
    if needs_decision(rollback, step) or is_in_hold_period(rollback, step):
        return ""
    return f"Step {step.position} does not need a decision (status: {step.get_state_display().lower()})."


def _build_credentials_option(
    rollback: Rollback, step: Step, person: Person | None, replacement: CredentialReplacement, *, in_browser: bool
) -> StepOption:
    """Build the option to accept new credentials and resume. Without a person, permissions are not checked."""
    permission = ALLOWED
    title, who = "Continue with new credentials", "An approver who did not replace the credentials"
    if person:
        if in_browser and needs_break_glass(person, rollback, step.position, replacement):
            title, who = f"{title} (break-glass)", "Your team is notified immediately, and asked to acknowledge this"
        else:
            permission = replacement.may_accept(person, rollback)
            who = "No further approval needed" if permission else who
        if permission and not is_only_blocker(rollback, step.position):
            # The step has another problem too, and only an operator may retry it.
            permission = permissions.may_operate(person, rollback)
    return StepOption(
        name="retry",
        title=title,
        text=f"The run resumes at step {step.position} with the new credentials for “{replacement.connection.name}”.",
        who=who,
        unavailable_reason="" if permission else permission.reason,
        icon="play",
        short_title="Continue",
        is_suggested=True,
    )


def needs_decision(rollback: Rollback, step: Step) -> bool:
    """Return True if the step is waiting for an operator, for example to retry, skip or complete it."""
    if awaits_resume(rollback, step):  # the run has stopped at this step
        return True
    if rollback.state in FINAL_STATES or rollback.state == RollbackState.AWAITING_APPROVAL:
        return False
    if is_abandoned(rollback, step):  # the run has given up on the step, and is only undoing changes or cleaning up
        return False
    awaits_manual_work = step.kind == StepKind.MANUAL and step.state == StepState.RUNNING
    return step.state in STUCK_STEP_STATES or is_approval_denied(step) or awaits_manual_work


def is_in_hold_period(rollback: Rollback, step: Step) -> bool:
    """Return True if the step is a running check that must keep passing for a set time (its hold period)."""
    return rollback.state == RollbackState.RUNNING and step.state == StepState.RUNNING and bool(step.hold_progress)


def _list_automated_step_options(rollback: Rollback, step: Step, denial_reason: str) -> list[StepOption]:
    """Return the options for an action or check step: retry, skip or mark as done."""
    provider_name = registry.get_provider(step.provider).name if step.provider else "the URL"
    return [
        _build_retry_option(rollback, step, provider_name, denial_reason),
        _build_skip_option(rollback, step, denial_reason),
        StepOption(
            name="adoption",
            title=f"Mark step {step.position} as done",
            text="The run continues, and the step is recorded as unverified.",
            request_kind=ADOPT_KIND,
            unavailable_reason=denial_reason,
            evidence=True,
        ),
    ]


def _add_approvers(option: StepOption, rollback: Rollback, step: Step, person: Person | None) -> StepOption:
    """Add who could approve the option's request, and disable it if `person` would not find enough approvers."""
    if not option.request_kind:
        return option
    policy_decision = evaluate_policy(rollback, option.request_kind, step.position, person)
    who = describe_requirement(policy_decision.required_approvers, get_role_names(rollback.organisation_id))
    if person is None or option.unavailable_reason:
        return replace(option, who=who)
    unsaved_request, blocker = preview_request(rollback, step.position, policy_decision, person)
    return replace(option, who=who, unavailable_reason=blocker, unsaved_request=unsaved_request)


def _build_retry_option(rollback: Rollback, step: Step, provider_name: str, denial_reason: str) -> StepOption:
    """Build the retry option. It needs a second approver if the change could be applied twice."""
    may_duplicate = retry_may_duplicate(rollback, step)
    text = describe_retry(step, provider_name, may_duplicate=may_duplicate)
    if may_duplicate:
        return StepOption(
            name="retry",
            title=f"Resend step {step.position} (may run twice)",
            text=text,
            request_kind=RETRY_KIND,
            unavailable_reason=denial_reason,
            icon="play",
            short_title="Resend",
        )
    return StepOption(
        name="retry",
        title=f"Retry step {step.position}",
        text=text,
        unavailable_reason=denial_reason,
        icon="play",
        is_suggested=True,
        is_immediate=True,
    )


def describe_retry(step: Step, provider_name: str, *, may_duplicate: bool) -> str:
    """Say what a retry sends."""
    if step.kind == StepKind.CHECK:
        return f"Polls {provider_name} until the check passes or times out. Read-only."
    if may_duplicate:
        return "Resends the same request. Anything that an earlier attempt changed may be applied twice."
    if step.applied_at:
        return (
            f"{provider_name} already accepted the request, so this only polls until the change is verified "
            "or the step times out. If someone reverted the change, cancel and propose a new rollback."
        )
    return f"Sends the request to {provider_name}, unless the change is known to be in place."


def _build_skip_option(rollback: Rollback, step: Step, denial_reason: str) -> StepOption:
    toggle_name = get_required_cleanup(rollback, step)  # a temporary setting that this step must turn off
    if toggle_name and not denial_reason:
        denial_reason = (
            f"This step disables “{toggle_name}” and cannot be skipped. If that is already disabled, mark the "
            "step as done."
        )
    return StepOption(
        name="skip",
        title=f"Skip step {step.position}",
        text=f"The run continues without “{step.name}”.",
        request_kind=SKIP_KIND,
        unavailable_reason=denial_reason or get_dependency_reason(rollback, step),
        icon="arrow-right",
    )


def _build_end_early_option(rollback: Rollback, step: Step, denial_reason: str) -> StepOption:
    return replace(
        _build_skip_option(rollback, step, denial_reason),
        title=f"End step {step.position} early",
        short_title="End early",
        text="Monitoring ends and the run continues.",
    )


def _list_manual_step_options(rollback: Rollback, step: Step, denial_reason: str) -> list[StepOption]:
    return [
        StepOption(
            name="adoption",
            title=f"Mark step {step.position} as done",
            text="The run continues with the next step.",
            unavailable_reason=denial_reason,
            evidence=True,
            is_suggested=True,
        ),
        _build_skip_option(rollback, step, denial_reason),
    ]


def _list_resume_options(rollback: Rollback, step: Step, denial_reason: str) -> list[StepOption]:
    """Return the options for a run that only needs to be resumed, possibly in the middle of an undo."""
    is_undo_accepted = step.undo_until is not None  # this deadline is set once the provider accepts the undo
    if rollback.compensating and not is_undo_accepted:  # a late result sets none while the run is stopped
        is_undo_accepted = any(map(is_late_success, step.attempts.filter(kind="compensate")))
    if is_next_to_undo(rollback, step) and is_undo_accepted:
        title = f"Recheck undo of step {step.position}"
        text = (
            "The undo request was already accepted and will not be resent. The run continues once the undo is verified."
        )
    elif is_next_to_undo(rollback, step):
        title = f"Retry undo of step {step.position}"
        text = "Resends the undo request. Earlier steps are then undone and the run is marked as failed."
    else:
        title = "Resume run"
        text = "The run resumes where it stopped."
    label = "Retry undo" if is_next_to_undo(rollback, step) else "Resume"
    choices = [
        StepOption(
            name="retry",
            title=title,
            text=text,
            unavailable_reason=denial_reason,
            icon="play",
            short_title=label,
            is_suggested=True,
        )
    ]
    if step.state == StepState.PENDING and step.kind != StepKind.GATE:  # an approval step cannot be skipped
        choices.append(_build_skip_option(rollback, step, denial_reason))
    return choices


def _list_unapproved_step_options(rollback: Rollback, step: Step, denial_reason: str) -> list[StepOption]:
    """Return the options for a step whose approval was not granted: request it again, undo or skip."""
    undoable_positions = list_undoable_positions(rollback)
    if undoable_positions:
        noun = pluralise(len(undoable_positions), "Step")
        ranges = format_ranges(sorted(undoable_positions))
        undo_text = f"{noun} {ranges} will be undone in reverse order. The run is then marked as failed."
        undo_denial_reason = denial_reason
    else:
        undo_text = "Reverts the changes made by earlier steps."
        undo_denial_reason = denial_reason or "This plan cannot undo any of the completed steps."

    choices = [
        StepOption(
            name="retry",
            title=f"Request approval for step {step.position} again",
            text="The step does not run until it is approved.",
            unavailable_reason=denial_reason,
            icon="users",
            short_title="Request again",
            is_suggested=True,
        ),
        StepOption(
            name="compensation",
            title="Undo completed steps",
            text=undo_text,
            unavailable_reason=undo_denial_reason,
            icon="rotate-ccw",
        ),
    ]
    if step.kind != StepKind.GATE:  # an approval step cannot be skipped
        choices.append(_build_skip_option(rollback, step, denial_reason))
    return choices


def _build_cancel_option(rollback: Rollback, denial_reason: str) -> StepOption:
    """Build the option to cancel the run, with a description of what happens to its steps."""
    steps = list(rollback.steps.prefetch_related("attempts"))
    active_toggles = list_active_toggles(rollback, load_plan(rollback), steps)
    rows = [
        {"position": run_step.position, "state": run_step.state, "by_hand": run_step.kind == StepKind.MANUAL}
        for run_step in steps
    ]
    rows_with_cleanup = annotate_cleanup(rows, active_toggles)
    consequences = describe_cancellation(rows_with_cleanup, summarise_outcomes(steps))
    return StepOption(
        name="cancellation",
        title=f"Cancel {get_run_noun(get_planned_effects(rollback))}",
        text=f"{capfirst(consequences)} Follow-up checks will not run.",
        unavailable_reason=denial_reason,
        icon="ban",
    )


def describe_cancellation(steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary) -> str:
    """Describe what cancelling the run would mean for its steps: which stay done, finish first or never run."""
    running = _find_running_positions(steps, summary)
    clauses = []
    # "ends" marks a running step whose provider call is interrupted by cancelling, instead of being left to finish.
    aborted = [step["position"] for step in steps if step.get("ends")]
    if aborted:
        clauses.append(f"{_format_steps(aborted)} will be aborted")
    elif running:
        clauses.append(f"{_format_steps(sorted(running))} will finish first")
    clauses += _describe_attempted_steps(summary, running)
    clauses += _describe_remaining_steps(steps, summary, running)
    if not clauses:
        return "no further requests will be sent."
    return join_names(clauses, "and") + "."


def _find_running_positions(steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary) -> set[int]:
    # A manual step ends immediately on cancellation, so it never counts as running.
    automated_steps = [step for step in steps if not step.get("by_hand")]
    running = {step["position"] for step in automated_steps if step["state"] in STEP_IN_PROGRESS_STATES}
    running.update(request.position for request in summary.in_flight)
    return running


def _describe_attempted_steps(summary: OutcomeSummary, running: set[int]) -> list[str]:
    """Describe what cancelling means for the steps that were attempted and are no longer running."""
    done = sorted({*summary.applied, *summary.partially_applied} - running)
    unclear = [position for position in summary.unclear if position not in running]
    clauses = []
    if done:
        clauses.append(f"{_format_steps(done)} will not be undone")
    if unclear:
        clauses.append(f"the outcome of {_format_steps(sorted(unclear))} will remain unknown")
    return clauses


def _describe_remaining_steps(
    steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary, running: set[int]
) -> list[str]:
    """Describe what cancelling means for the steps ahead: only cleanup, such as ending maintenance mode, still runs."""
    cleanup_by_position = {step["position"]: step["turns_off"] for step in steps if step.get("turns_off")}
    will_run = running.union(cleanup_by_position.keys())
    abandoned = [position for position in summary.not_applied if position not in will_run]
    clauses = []
    if abandoned:
        clauses.append(f"{_format_steps(abandoned)} will not run")
    for position, setting_name in cleanup_by_position.items():
        if position not in running:
            clauses.append(f"step {position} will still disable “{setting_name}”")
    return clauses


def _format_steps(positions: list[int]) -> str:
    """Format positions, with consecutive ones as a range: "steps 3 to 10"."""
    if len(positions) == 1:
        return f"step {positions[0]}"
    first, last = positions[0], positions[-1]
    is_consecutive = positions == list(range(first, last + 1))
    if is_consecutive and len(positions) > 2:
        return f"steps {first} to {last}"
    return f"steps {join_names(map(str, positions))}"
