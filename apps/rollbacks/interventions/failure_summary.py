"""Summarises a stuck, failed or cancelled run for pages, the API and notifications.

The summary is derived from the state of steps and attempts. Stored messages are quoted, but never interpreted.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from django.urls import reverse
from django.utils.text import Truncator

from apps.deployments.models import SOURCE_HOST
from apps.playbooks.definition import MESSAGE_ROLES
from apps.providers import registry
from apps.releases.tracking import get_live_status
from apps.rollbacks import causes, events
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine.late_results import is_late_success, may_continue
from apps.rollbacks.engine.reconciler import has_failure_exit_code
from apps.rollbacks.interventions.results import is_approval_denied
from apps.rollbacks.interventions.resume_point import find_current_step
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.outcomes.changes import Change, Outcome, get_changes, get_step_change, group_by_effect, has_run
from apps.rollbacks.outcomes.step_outcomes import format_steps
from apps.rollbacks.permissions import can_resume
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.progress.attempt_groups import AttemptGroup, group_attempts
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.rollbacks.progress.steps import format_with_versions
from apps.rollbacks.states import APPLIED_STATES, STUCK_STEP_STATES, RollbackState, StepKind, StepState
from apps.timeline.event_kinds import ReasonDetails
from apps.timeline.models import Event
from rollback_portal.text import shorten_message

SUMMARISED_STATES = frozenset({RollbackState.NEEDS_OPERATOR, RollbackState.FAILED, RollbackState.CANCELLED})
MAX_QUOTE_LENGTH = 160  # the attempts have the provider's full message
MAX_ATTEMPT_MESSAGE_LENGTH = 240  # leaves room for both the cause and the state that was left behind
MAX_LISTED_CHANGES = 3
MAY_CONTINUE_NOTICE = (
    "The run continues automatically if the runner reports success. Pause it before you work on the host."
)
CANCELLATION_NOTICE = "The cancellation continues automatically if the runner reports success."
PAUSED_NOTICE = "The run is paused. No step will start until it is resumed, even after a retry or a late result."


class StopKind(StrEnum):
    """Why a run stopped at a step."""

    FAILED = "failed"  # the step is known not to have completed
    UNKNOWN = "unknown"  # a request may or may not have taken effect
    UNVERIFIED = "unverified"  # every request was accepted, but the effect was not confirmed
    BLOCKED = "blocked"  # no request was sent, or a check could not be run
    MANUAL = "manual"
    NOT_APPROVED = "not_approved"
    UNDO_FAILED = "undo_failed"
    INTERRUPTED = "interrupted"  # the step itself has no problem
    CANCELLED = "cancelled"


HEADLINES = {
    StopKind.FAILED: "Step {position} failed",
    StopKind.UNKNOWN: "Outcome of step {position} is unknown",
    StopKind.UNVERIFIED: "Step {position} could not be verified",
    StopKind.BLOCKED: "Step {position} is blocked",
    StopKind.MANUAL: "Step {position} must be done manually",
    StopKind.NOT_APPROVED: "Step {position} was not approved",
    StopKind.UNDO_FAILED: "Step {position} could not be undone",
    StopKind.INTERRUPTED: "Run stopped at step {position}",
    StopKind.CANCELLED: "Cancelled at step {position}",
}
EFFECT_LABELS = {
    Outcome.CHANGED: "Changed, not undone",
    Outcome.PARTIAL: "Partially changed",
    Outcome.MANUAL: "Marked as done",
    Outcome.UNKNOWN: "Unknown",
    Outcome.UNDONE: "Changed, then undone",
    Outcome.UNCHANGED: "Not changed",
}


@dataclass(frozen=True)
class SummaryRow:
    """One line on the state of production. `key` is an `Outcome` value, "not_run", "none" or "live"."""

    key: str
    label: str
    text: str


@dataclass(frozen=True)
class FailureSummary:
    """What stopped a run and what the run has changed.

    `attempt_count` covers the request that failed. `live_version` is empty if it is not known.
    `may_continue` means that the run can leave this stop without an operator.
    """

    kind: StopKind
    step: Step
    cause: Cause | None
    error: str
    advice: str
    attempt_count: int
    changes: Sequence[Change]
    not_run: Sequence[int]
    live_version: str
    cancellation: str
    may_continue: bool
    continuation_notice: str

    @property
    def title(self) -> str:
        return HEADLINES[self.kind].format(position=self.step.position)

    @property
    def headline(self) -> str:
        return f"{self.title}: {self.step.name}"

    @property
    def is_error(self) -> bool:
        """Whether something is known to have failed, as opposed to being unknown, awaited or cancelled."""
        return self.kind in {StopKind.FAILED, StopKind.UNDO_FAILED}

    @property
    def provider_name(self) -> str:
        return registry.get_provider(self.step.provider).name if self.step.provider else ""

    @property
    def attempt_groups(self) -> list[AttemptGroup]:
        return group_attempts(self.step.attempts.all())

    @property
    def is_planned(self) -> bool:
        """Whether the run has only reached a manual step."""
        return self.kind == StopKind.MANUAL

    @property
    def step_url(self) -> str:
        if self.is_planned:
            return self.step.get_absolute_url()
        return reverse("rollbacks:decision", args=[self.step.rollback_id, self.step.position])

    @property
    def connection_url(self) -> str:
        """The page of the connection that an operator can fix, or ""."""
        if self.cause is None or not causes.is_fixable(self.cause):
            return ""
        return reverse("providers:connection", args=[self.cause["connection"]["id"]])

    @property
    def rows(self) -> list[SummaryRow]:
        """What has changed, what is unknown and what has not changed, in that order."""
        rows = [
            SummaryRow(effect.value, EFFECT_LABELS[effect], _format_changes(group, effect))
            for effect, group in group_by_effect(self.changes)
        ]
        if all(change.effect == Outcome.UNCHANGED for change in self.changes):
            rows.insert(0, SummaryRow("none", "Changed", "Nothing"))
        if self.not_run:
            rows.append(SummaryRow("not_run", "Not run", format_steps(self.not_run).capitalize()))
        return [*rows, SummaryRow("live", "Last seen live", self.live_version or "Unknown")]

    @property
    def lines(self) -> list[str]:
        """The summary as plain text."""
        if self.is_planned:
            return [self.headline]
        sentences = [
            text
            for text in (self.headline, self.cancellation, self.error, self.advice, self.continuation_notice)
            if text
        ]
        row_lines = [f"{row.label}: {row.text}" for row in self.rows]
        return sentences + row_lines


def load_summary(rollback: Rollback) -> FailureSummary | None:
    return build_summary(rollback, load_plan(rollback), list(rollback.steps.prefetch_related("attempts")))


def build_summary(rollback: Rollback, plan: PlanDocument, steps: Sequence[Step]) -> FailureSummary | None:
    """Return the summary of an approved run that is stuck, failed or cancelled; otherwise None.

    The steps' attempts should be prefetched.
    """
    if rollback.state not in SUMMARISED_STATES or rollback.approved_at is None or not steps:
        return None
    step = _find_stopped_step(rollback, plan, steps)
    kind = _classify(rollback, plan, step)  # why the run stopped there
    attempt_kind = "compensate" if kind == StopKind.UNDO_FAILED else "apply"  # undo requests, or the step's own
    attempts = _list_failed_attempts(step, attempt_kind)

    cause = step.cause or None  # the provider error that stopped the step
    was_cancelled_after_failure = kind == StopKind.CANCELLED and bool(attempts)
    if cause is None and was_cancelled_after_failure:  # the step has no error of its own, but its last request has
        cause = attempts[-1].cause

    changes = _list_changes(plan, steps)
    may_be_undone = rollback.made_worse or find_restore_step(plan["steps"])
    if may_be_undone and Rollback.objects.filter(undoes_id=rollback.pk, state=RollbackState.SUCCEEDED).exists():
        switches = {spec["position"] for spec in plan["steps"] if spec.get("serves_traffic")}
        changes = [
            replace(change, effect=Outcome.UNDONE)
            if change.position in switches and change.effect != Outcome.UNCHANGED
            else change
            for change in changes
        ]
    if kind == StopKind.MANUAL:  # the run awaits a manual step, which has changed nothing yet
        changes = [change for change in changes if change.position != step.position]
    if kind == StopKind.UNVERIFIED and _is_confirmed_by_runner(rollback, plan, step):
        kind = StopKind.INTERRUPTED
        changes = [
            replace(change, effect=Outcome.CHANGED) if change.position == step.position else change
            for change in changes
        ]
    error = _describe_error(rollback, step, kind, cause, attempts)
    is_paused = rollback.state == RollbackState.NEEDS_OPERATOR and bool(can_resume(rollback))
    has_runner = any("runner" in spec for spec in plan["steps"])  # saves a query for other runs
    can_continue = has_runner and not is_paused and may_continue(rollback)
    return FailureSummary(
        kind=kind,
        step=step,
        cause=cause,
        error=format_with_versions(error, rollback),
        advice=_get_advice(rollback, step, cause),
        attempt_count=len(attempts),
        changes=changes,
        not_run=[other.position for other in steps if other.state == StepState.PENDING and not has_run(other)],
        live_version=get_live_version(rollback, plan, changes),
        cancellation=_describe_cancellation(rollback),
        may_continue=can_continue,
        continuation_notice=_describe_continuation(rollback, is_paused=is_paused, can_continue=can_continue),
    )


def _describe_continuation(rollback: Rollback, *, is_paused: bool, can_continue: bool) -> str:
    if can_continue:
        return CANCELLATION_NOTICE if rollback.cancel_requested else MAY_CONTINUE_NOTICE
    return PAUSED_NOTICE if is_paused else ""


def _find_stopped_step(rollback: Rollback, plan: PlanDocument, steps: Sequence[Step]) -> Step:
    """Return the step that awaits a decision or, once the run has ended, the first that did not finish."""
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        active_toggles = list_active_toggles(rollback, plan, steps)
        return find_current_step(rollback, steps, active_toggles) or steps[-1]
    return next((step for step in steps if not step.is_finished), steps[-1])


def _classify(rollback: Rollback, plan: PlanDocument, step: Step) -> StopKind:
    """Return why the run stopped at the step."""
    if rollback.state == RollbackState.CANCELLED:
        return StopKind.CANCELLED
    is_undoing = rollback.state == RollbackState.NEEDS_OPERATOR and rollback.compensating
    if is_undoing and any(attempt.kind == "compensate" for attempt in step.attempts.all()):
        awaits_verification = step.undo_until is None and not _list_failed_attempts(step, "compensate")
        return StopKind.INTERRUPTED if awaits_verification else StopKind.UNDO_FAILED
    if is_approval_denied(step):
        return StopKind.NOT_APPROVED
    if step.kind == StepKind.MANUAL and step.state == StepState.RUNNING:
        return StopKind.MANUAL
    if step.state not in STUCK_STEP_STATES:  # neither failed nor unknown, so the step itself has no problem
        return StopKind.INTERRUPTED
    return _classify_stuck_step(plan, step)


def _classify_stuck_step(plan: PlanDocument, step: Step) -> StopKind:
    """Classify a step whose state is FAILED or UNKNOWN by how far its requests to the provider got."""
    is_attempted_action = step.kind == StepKind.ACTION and has_run(step)
    if not is_attempted_action:  # such as a check, or an action that sent no request
        return StopKind.FAILED if step.state == StepState.FAILED else StopKind.BLOCKED
    if step.applied_at:  # the provider accepted every request
        return StopKind.FAILED if step.state == StepState.FAILED else StopKind.UNVERIFIED
    failed_attempts = _list_failed_attempts(step, "apply")
    if failed_attempts and all(map(has_failure_exit_code, failed_attempts)):
        return StopKind.FAILED
    # A request was not accepted, but it may still have taken effect.
    spec = plan["steps"][step.position - 1]
    effect = get_step_change(step, spec).effect
    return StopKind.UNKNOWN if effect == Outcome.UNKNOWN else StopKind.FAILED


def _is_confirmed_by_runner(rollback: Rollback, plan: PlanDocument, step: Step) -> bool:
    """Return whether a late result proved the step's change, and the run has not yet tried to verify it."""
    if "serving" in step.indicators or not any(map(is_late_success, step.attempts.all())):
        return False
    if not plan["steps"][step.position - 1].get("serves_traffic"):
        return True
    # Until the host is polled again, the stored live release is the one from before the switch.
    return rollback.environment.live_id != rollback.previous_id


def _list_changes(plan: PlanDocument, steps: Sequence[Step]) -> list[Change]:
    """Return the effects on production, and the messages that may or may not have been sent."""
    changes = list(get_changes(steps, plan))
    # Messages do not change production, so one is listed only if it is unknown whether it was sent.
    for step in steps:
        if step.kind == StepKind.ACTION and step.role in MESSAGE_ROLES:
            spec = plan["steps"][step.position - 1]
            change = get_step_change(step, spec)
            if change.effect == Outcome.UNKNOWN:
                changes.append(change)
    return changes


def _list_failed_attempts(step: Step, kind: str) -> list[Attempt]:
    """Return every attempt at the step's most recent request of this kind, or [] if that request finally succeeded.

    A step can make several requests, such as one per feature flag. `Attempt.part` tells them apart.
    """
    attempts = sorted(
        (attempt for attempt in step.attempts.all() if attempt.kind == kind),
        key=lambda attempt: (attempt.intended_at, attempt.number),
    )
    if not attempts or attempts[-1].state in APPLIED_STATES:
        return []
    return [attempt for attempt in attempts if attempt.part == attempts[-1].part]


def _describe_error(
    rollback: Rollback, step: Step, kind: StopKind, cause: Cause | None, attempts: Sequence[Attempt]
) -> str:
    """Describe what stopped the step, preferably from the provider's error (`cause`). Return "" if nothing failed."""
    if cause:
        return _describe_cause(cause, attempts)
    was_cancelled_without_error = kind == StopKind.CANCELLED and step.state not in STUCK_STEP_STATES
    is_awaiting_person = kind == StopKind.MANUAL
    if is_awaiting_person or was_cancelled_without_error:
        return ""
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        return rollback.reason  # why the engine stopped to wait for an operator

    # The run has ended. Earlier portal versions stored no cause, only the HTTP status of each attempt.
    if attempts and attempts[-1].status:
        return f"{registry.get_provider(step.provider).name} returned {attempts[-1].status}."
    return step.message


def _describe_cause(cause: Cause, attempts: Sequence[Attempt]) -> str:
    """Describe the provider error and, for a failed request, how many attempts were made."""
    quote = Truncator(cause["provider_message"]).chars(MAX_QUOTE_LENGTH)
    shortened: Cause = {**cause, "provider_message": quote}
    if cause["phase"] != "request" or not attempts:
        return causes.describe(shortened)
    if cause["status"] is None and not quote:  # the provider said nothing, so quote the attempt's own message
        last_message = shorten_message(attempts[-1].message, MAX_ATTEMPT_MESSAGE_LENGTH)
        text = f"Last attempt: {last_message}"
        text_states_total = False
    else:
        last_group = group_attempts(attempts)[-1]  # the final attempts that all failed in the same way
        repeat_count = len(last_group.attempts)
        text = causes.describe(shortened, repeat_count)  # such as "Vercel returned 500 on 5 attempts."
        text_states_total = repeat_count == len(attempts)

    if len(attempts) == 1 or text_states_total:
        return text
    return f"{text} {len(attempts)} attempts were made in total."


def _get_advice(rollback: Rollback, step: Step, cause: Cause | None) -> str:
    """Return advice for an error that an operator can fix, such as bad credentials, or "" if no retry is possible."""
    if rollback.state != RollbackState.NEEDS_OPERATOR or cause is None or not causes.is_fixable(cause):
        return ""
    replacement = find_replacement(rollback, step.position)  # set if the credentials have already been replaced
    return replacement.operator_message if replacement else causes.get_advice(cause)


def get_live_version(rollback: Rollback, plan: PlanDocument, changes: Sequence[Change]) -> str:
    """Return the last known live version, unless an unconfirmed step of the run may have replaced it."""
    traffic_step_positions = {spec["position"] for spec in plan["steps"] if spec.get("serves_traffic")}
    unconfirmed_effects = {Outcome.UNKNOWN, Outcome.PARTIAL, Outcome.MANUAL}
    effects = {change.effect for change in changes if change.position in traffic_step_positions}
    if effects & unconfirmed_effects and not _has_settled(rollback):
        return ""
    live = rollback.environment.live
    return live.version if live else ""


def _has_settled(rollback: Rollback) -> bool:
    """Return whether the host has reported one live release, and no rollout, since the run ended."""
    environment = rollback.environment
    seen_at = environment.live_seen_at if environment.live_source == SOURCE_HOST else None
    if rollback.finished_at is None or seen_at is None or seen_at <= rollback.finished_at:
        return False
    status = get_live_status(environment)
    return environment.desired_id in (None, environment.live_id) and status.percent is None and not status.warnings


def _describe_cancellation(rollback: Rollback) -> str:
    """Return who cancelled the run and why, or "". One query for a cancelled run."""
    if rollback.state != RollbackState.CANCELLED:
        return ""
    cancellations = Event.objects.filter(
        organisation_id=rollback.organisation_id,
        subject_kind="rollback",
        subject_id=str(rollback.pk),
        kind=events.CANCEL_REQUESTED.name,
    )
    event = cancellations.order_by("pk").first()
    if event is None:
        return as_sentence(rollback.reason)
    return as_sentence(f"Cancelled by {event.actor_name}: {ReasonDetails.parse(event.details).reason}")


def _format_changes(changes: Sequence[Change], effect: Outcome) -> str:
    """List the changes. Only the list of steps that changed nothing is shortened."""
    if effect != Outcome.UNCHANGED:
        return "; ".join(map(str, changes))
    names = [change.name for change in changes]
    if len(names) > MAX_LISTED_CHANGES:
        names = names[: MAX_LISTED_CHANGES - 1]  # leave room for the count
        omitted_count = len(changes) - len(names)
        names.append(f"{omitted_count} more steps")
    return "; ".join(names)
