"""Read-only diagnosis of a step that awaits a decision: known facts and live provider readings."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeoutError
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from itertools import groupby
from typing import Generic, TypeVar

from django.core.exceptions import ObjectDoesNotExist
from django.utils import timezone

from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks import events
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.step_outcomes import format_steps
from apps.rollbacks.planning.approved_plan import PlannedStep, build_attempt_context, load_planned_steps
from apps.rollbacks.planning.formatting import get_executor_name
from apps.rollbacks.progress.attempt_groups import AttemptGroup, group_attempts
from apps.rollbacks.progress.steps import format_with_versions, list_readings
from apps.rollbacks.states import StepKind, StepState
from apps.rollbacks.verification import error_baseline
from apps.rollbacks.verification.measured_window import get_last_change_at
from apps.rollbacks.verification.provider_checks import run_provider_check
from apps.timeline.models import Event
from rollback_portal.sdk.contract import AttemptContext, CheckResult, ConnectionConfig, Observation, ObservedState

T = TypeVar("T")
READING_TIMEOUT_SECONDS = 5.0
MAX_READINGS = 5
OBSERVATION_LABELS = {
    ObservedState.DESIRED: ("passed", "as expected"),
    ObservedState.OTHER: ("unknown", "mismatch"),
    ObservedState.UNREADABLE: ("unknown", "unknown"),
}
CHECK_LABELS = {
    True: ("passed", "as expected"),
    False: ("failed", "mismatch"),
    None: ("unknown", "unknown"),
}


@dataclass(frozen=True)
class Finding:
    """A fact about a step, marked passed, failed, unknown or running."""

    mark: str
    text: str
    at: datetime | None = None


@dataclass(frozen=True)
class Reading:
    """The provider's state at one point in time, with its interpretation."""

    at: datetime
    text: str
    mark: str
    meaning: str
    is_live: bool = False


@dataclass(frozen=True)
class _ReadJob(Generic[T]):
    """A provider call, and the function that formats its result."""

    fetch: Callable[[], T]
    to_reading: Callable[[T], Reading]


def list_findings(rollback: Rollback, step: Step) -> list[Finding]:
    """Return the history of a step that awaits a decision, oldest first. Each line has a status icon (`mark`)."""
    findings = _describe_earlier_steps(rollback, step)
    attempts = list(step.attempts.all())
    findings += [_describe_attempts(group, rollback) for group in group_attempts(attempts)]
    if step.kind == StepKind.ACTION and not attempts:
        findings.append(Finding(mark="none", text="No request has been sent for this step."))

    has_provider_error = bool(step.cause)
    if step.message and not has_provider_error:
        repeats_attempt_message = any(attempt.message in step.message for attempt in attempts)
        if not repeats_attempt_message:
            findings.append(Finding(mark="unknown", text=format_with_versions(step.message, rollback)))

    for verification in list_readings(step, rollback):
        subject = verification["fact"]  # such as the URL that was checked
        text = f"{subject} {verification['text']}".strip()
        findings.append(Finding(mark=verification["state"], text=text))
    return findings


def capture_evidence(rollback: Rollback, step: Step) -> list[str]:
    """Take live readings and return them as text to store. Call outside a transaction."""
    name = get_source_name(step)
    return [f"{reading.at:%H:%M:%S} UTC, {name}: {reading.text}" for reading in fetch_readings(rollback, step)]


def list_stored_readings(rollback: Rollback, step: Step) -> list[Reading]:
    """Return the provider states that the run last observed for the step, oldest first. Makes no provider calls."""
    readings = []
    for attempt in step.attempts.all():
        observations = attempt.evidence.get("looks", [])
        for observation in observations:
            observed_at = datetime.fromisoformat(observation["at"])
            state = ObservedState(observation["seen"])
            readings.append(_build_reading(observed_at, state, observation["summary"], attempt.part, rollback))
    readings.sort(key=lambda reading: reading.at)
    return collapse_readings(readings)[-MAX_READINGS:]


def collapse_readings(readings: Sequence[Reading]) -> list[Reading]:
    """Keep only the latest of each series of identical readings."""
    return [list(series)[-1] for _, series in groupby(readings, key=lambda reading: (reading.text, reading.mark))]


def fetch_readings(rollback: Rollback, step: Step) -> list[Reading]:
    """Read the current state from the provider or the checked URL. Call outside a transaction."""
    planned_steps = load_planned_steps(rollback)
    planned_step = planned_steps[step.position]
    if step.kind == StepKind.CHECK and not planned_step.is_provider_check:
        return [_read_url_check(rollback, planned_step)]
    if step.kind not in {StepKind.ACTION, StepKind.CHECK}:  # manual steps and approvals have no external state
        return []
    try:
        access = planned_step.get_read_access(rollback)
    except ObjectDoesNotExist:
        return [_build_unreadable_reading(f"The {get_executor_name(planned_step.spec)} connection no longer exists.")]
    except (DecryptionError, EncryptionKeysError) as error:
        return [_build_unreadable_reading(str(error))]

    if step.kind == StepKind.CHECK:
        last_change_at = get_last_change_at(planned_steps, rollback.steps.all())
        fetch = partial(run_provider_check, planned_step, access, step.baseline, last_change_at)
        to_reading = partial(_convert_check_result, rollback)
        return _fetch_with_timeout([_ReadJob(fetch, to_reading)], get_executor_name(planned_step.spec))
    return _observe_action(rollback, step, planned_step, access)


def _observe_action(
    rollback: Rollback, step: Step, planned_step: PlannedStep, access: ConnectionConfig
) -> list[Reading]:
    """Ask the provider whether each of an action's calls has taken effect."""
    jobs = []
    for part in planned_step.parts:  # an action makes one provider call for each of its parts
        provider = planned_step.provider
        call = planned_step.build_call(part)
        context = _build_read_context(rollback, planned_step, part, step)
        observe = partial(provider.observe, access, call, context)
        convert_observation = partial(_convert_observation, rollback, part)
        jobs.append(_ReadJob(observe, convert_observation))
    return _fetch_with_timeout(jobs, get_executor_name(planned_step.spec))


def _convert_observation(rollback: Rollback, part: str, observation: Observation) -> Reading:
    return _build_reading(timezone.now(), observation.state, observation.summary, part, rollback, is_live=True)


def _convert_check_result(rollback: Rollback, check_result: CheckResult) -> Reading:
    mark, meaning = CHECK_LABELS[check_result.passed]
    return Reading(timezone.now(), format_with_versions(check_result.message, rollback), mark, meaning, is_live=True)


def _fetch_with_timeout(jobs: Sequence[_ReadJob[T]], source_name: str) -> list[Reading]:
    """Run the jobs concurrently. One that misses the shared deadline is abandoned and reported as timed out."""
    pool = ThreadPoolExecutor(max(1, len(jobs)), thread_name_prefix="looking")
    futures = [pool.submit(job.fetch) for job in jobs]
    deadline = timezone.now().timestamp() + READING_TIMEOUT_SECONDS
    readings = []
    for job, future in zip(jobs, futures, strict=True):
        remaining_seconds = max(0.0, deadline - timezone.now().timestamp())
        try:
            result = future.result(timeout=remaining_seconds)
            readings.append(job.to_reading(result))
        except FutureTimeoutError:
            readings.append(
                _build_unreadable_reading(f"{source_name} did not respond within {READING_TIMEOUT_SECONDS:.0f}s.")
            )
    pool.shutdown(wait=False, cancel_futures=True)
    return readings


def _build_read_context(rollback: Rollback, planned_step: PlannedStep, part: str, step: Step) -> AttemptContext:
    """Return the context for asking the provider whether one of a step's calls, named by `part`, took effect."""
    attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply" and attempt.part == part]
    # Observing makes no attempt, so the attempt ID is a dummy.
    context = build_attempt_context(
        rollback, planned_step, part, kind="apply", attempt_id="look", earlier_attempts=attempts
    )
    return replace(context, deadline_seconds=READING_TIMEOUT_SECONDS)


def _read_url_check(rollback: Rollback, planned_step: PlannedStep) -> Reading:
    check_result = error_baseline.run_url_check(rollback, planned_step.spec["check"])
    mark, meaning = CHECK_LABELS[check_result.passed]
    return Reading(timezone.now(), check_result.message, mark, meaning, is_live=True)


def _build_reading(
    observed_at: datetime, state: ObservedState, summary: str, part: str, rollback: Rollback, *, is_live: bool = False
) -> Reading:
    """Format a provider's observation for display. `part` names the call observed, if the step makes several."""
    status_icon, status_label = OBSERVATION_LABELS[state]
    text = format_with_versions(summary, rollback)
    if part and part not in text:
        text = f"{part}: {text}"
    return Reading(observed_at, text, status_icon, status_label, is_live)


def _build_unreadable_reading(text: str) -> Reading:
    return Reading(timezone.now(), text, "unknown", "unknown", is_live=True)


def _describe_earlier_steps(rollback: Rollback, step: Step) -> list[Finding]:
    """Return one line for each way in which earlier steps ended, such as "Skipped", with those steps' numbers."""
    marked_done_events = Event.objects.filter(
        organisation_id=rollback.organisation_id,
        subject_kind="rollback",
        subject_id=str(rollback.pk),
        kind=events.ADOPTED.name,
    )
    marked_done_positions = set(marked_done_events.values_list("details__position", flat=True))

    positions_by_outcome: dict[Finding, list[int]] = {}  # each key is a status icon and a label
    for earlier_step in rollback.steps.filter(position__lt=step.position):
        outcome = _get_outcome(earlier_step, was_marked_done=earlier_step.position in marked_done_positions)
        if outcome:
            positions_by_outcome.setdefault(outcome, []).append(earlier_step.position)
    return [
        Finding(outcome.mark, f"{outcome.text}: {format_steps(positions)}.")
        for outcome, positions in positions_by_outcome.items()
    ]


def _get_outcome(step: Step, *, was_marked_done: bool) -> Finding | None:
    """Return the status icon and label for how a step ended, or None if it is unfinished."""
    if step.compensated:
        return Finding("none", "Undone")
    if step.undo_until:  # the deadline for verifying an undo that the provider accepted
        return Finding("unknown", "Undo requested, not verified")
    if step.state == StepState.SKIPPED:
        return Finding("none", "Skipped")
    if step.state == StepState.FAILED:
        return Finding("failed", "Failed")
    if step.state != StepState.SUCCEEDED:
        return None
    if was_marked_done or step.kind == StepKind.MANUAL:
        return Finding("unknown", "Marked as done, not verified")
    return Finding("passed", "Approved" if step.kind == StepKind.GATE else "Completed and verified")


def _describe_attempts(group: AttemptGroup, rollback: Rollback) -> Finding:
    details = format_with_versions(f"{group.latest.message} {group.latest.reconciliation_message}", rollback)
    return Finding(group.mark, f"{group.title}. {details}".strip(), group.latest.intended_at)


def get_source_name(step: Step) -> str:
    """Return the name of the provider or URL that the step reads, for the heading of its readings."""
    if step.provider:
        return registry.get_provider(step.provider).name
    return "the public URL" if step.kind == StepKind.CHECK else ""
