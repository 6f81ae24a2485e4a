"""Observes, in parallel, the current state of everything that a plan would change. Read-only."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import NamedTuple

from django.db import connections

from apps.rollbacks.models import Finding
from apps.rollbacks.planning.errors import StepRejectedError
from apps.rollbacks.planning.next_actions import serialize_consequences
from apps.rollbacks.planning.plan_types import PreviewSpec, StepSpec
from apps.rollbacks.planning.time_limits import add_rollout_time
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    ConnectionConfig,
    DestructivePreview,
    IdempotencyClass,
    Observation,
    ObservedState,
    Provider,
    ProviderError,
    Risk,
)
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES, ErrorCategory, ErrorCause

MAX_CONCURRENT_READS = 6
MISSING_RESOURCE_STATUSES = (404, 422)  # GitHub answers 422 for an unknown ref


class PartObservation(NamedTuple):
    """The state of one part of a step during planning."""

    part: str
    observation: Observation


StepObservations = Mapping[int, Sequence[PartObservation]]  # by position


@dataclass
class PartReading:
    """One part of one step to observe during planning, and the results."""

    spec: StepSpec
    provider: Provider
    access: ConnectionConfig
    call: ActionCall
    findings: list[Finding] = field(default_factory=list)
    blockers: Sequence[str] = ()
    preview_error: ErrorCategory | None = None  # why a destructive step's data loss could not be read
    observation: Observation | None = None
    skip_reason: str = ""  # why it is not read now
    has_explicit_timeout: bool = False  # the playbook sets the step's timeout
    stops_first: bool = False  # see `ResolvedParameters`
    skips_preview: bool = False  # only in a dry run: approvers always need the preview of a destructive step

    @property
    def rejection(self) -> StepRejectedError | None:
        """The error that lists the reasons why the step cannot run (`blockers`), or None if there are none."""
        if not self.blockers:
            return None
        return StepRejectedError(
            self.spec["position"],
            " ".join(self.blockers),
            connection_id=self.spec["connection"]["id"],
            is_access_failure=self.observation is not None and is_access_failure(self.observation.cause),
            is_conclusive=self.preview_error not in INCONCLUSIVE_CATEGORIES,
            step_name=self.spec["name"],
        )


def is_access_failure(cause: ErrorCause | None) -> bool:
    """Return True if a call failed because of its connection, and not because of what it requested."""
    return cause is not None and cause.category is not ErrorCategory.REJECTED


def observe_all(readings: Sequence[PartReading], timeout_seconds: float | None = None) -> list[Finding]:
    """Read the provider state of every item that the steps change, concurrently, and return the findings.

    The results are also stored on each of `readings`. Raises `TimeoutError` after `timeout_seconds`.
    """
    pool = ThreadPoolExecutor(MAX_CONCURRENT_READS, thread_name_prefix="planning")
    try:
        list(pool.map(_read_part, readings, timeout=timeout_seconds))
    finally:
        pool.shutdown(wait=timeout_seconds is None)  # with a timeout, abandon any unfinished reads
    for reading in readings:
        _excuse_missing_resource(reading, readings)
    return [finding for reading in readings for finding in reading.findings]


def _excuse_missing_resource(reading: PartReading, readings: Sequence[PartReading]) -> None:
    """Discard a failed read of a resource, such as a branch, that does not exist until an earlier step creates it."""
    observation = reading.observation
    if reading.skip_reason or observation is None or observation.state is not ObservedState.UNREADABLE:
        return
    if observation.cause and observation.cause.status not in MISSING_RESOURCE_STATUSES:
        return
    for earlier in readings:
        position = earlier.spec["position"]
        resource = earlier.call.parameters.get(earlier.provider.action(earlier.call.action).creates)
        is_absent = earlier.observation is not None and earlier.observation.state is ObservedState.OTHER
        is_used = resource is not None and resource in reading.call.parameters.values()
        is_manual = earlier.spec["kind"] == StepKind.MANUAL
        if position < reading.spec["position"] and (is_absent or is_manual) and is_used:
            summary = f"This cannot be read until step {position} has run."
            reading.observation = Observation(ObservedState.UNREADABLE, summary)
            reading.findings = []
            return


def group_observations(readings: Sequence[PartReading]) -> StepObservations:
    """Group the provider's observations by step position. A step has one per part (item it changes, such as a flag)."""
    by_position = defaultdict(list)
    for reading in readings:
        if reading.observation:
            by_position[reading.spec["position"]].append(PartObservation(reading.call.part, reading.observation))
    return by_position


def _read_part(reading: PartReading) -> None:
    """Read the provider's state of one item that a step changes, and store it on `reading`. Runs in a pool thread."""
    action = reading.provider.action(reading.call.action)
    try:
        if action.risk is Risk.DESTRUCTIVE and not reading.skips_preview:  # only a dry run may skip it
            _add_destructive_preview(reading)
        # If the parameters cannot be resolved, that error is reported instead of the state.
        error_observation = _resolve_parameters(reading)
        if reading.spec["kind"] == StepKind.MANUAL:  # nothing is sent, so it needs no baseline and has no undo
            if error_observation:
                _store_observation(reading, action, error_observation)
            return
        observation = error_observation or _observe(reading)
    finally:
        connections.close_all()  # Django does not close a pool thread's database connections
    reading.observation = observation
    _store_observation(reading, action, observation)


def _resolve_parameters(reading: PartReading) -> Observation | None:
    """Ask the provider for a call's final parameters and its consequences, and store them on `reading`.

    If that request fails, return the error as an UNREADABLE observation.
    """
    if reading.skip_reason:  # the provider must not be contacted
        return None
    if reading.spec.get("promotes_build"):  # the host would reject a release that does not exist yet
        return None
    try:
        resolved = reading.provider.resolve_parameters(reading.access, reading.call)
    except ProviderError as error:
        return Observation(ObservedState.UNREADABLE, str(error), cause=error.cause)

    position = reading.spec["position"]
    reading.findings += [{"level": level, "text": f"Step {position}: {text}"} for level, text in resolved.notes]
    stated = " ".join(reading.blockers)  # the data loss preview may have met the same error
    reading.blockers = (*reading.blockers, *(refusal for refusal in resolved.refusals if refusal not in stated))
    reading.stops_first = resolved.stops_first
    if resolved.losses:
        reading.spec.setdefault("losses", []).extend(resolved.losses)
    if resolved.risks or resolved.mismatches:
        reading.spec.setdefault("risks", []).extend([*resolved.risks, *resolved.mismatches])
    if resolved.mismatches:
        reading.spec.setdefault("mismatches", []).extend(resolved.mismatches)
    if resolved.is_unsafe_to_retry:
        reading.spec.pop("safe_to_retry_manually", None)
    if next_actions := serialize_consequences(resolved.next_actions):
        reading.spec["next_actions"] = next_actions
    if resolved.extra_timeout_seconds > 0 and reading.spec["kind"] == StepKind.ACTION:
        # The host's rollout needs more time.
        action = reading.provider.action(reading.call.action)
        reading.findings += add_rollout_time(
            reading.spec, action, resolved, has_explicit_timeout=reading.has_explicit_timeout
        )
    if resolved.parameters:
        parameters = {**reading.call.parameters, **resolved.parameters}
        reading.spec["parameters"] = parameters
        if order := resolved.parameters.get(reading.provider.action(reading.call.action).parts_of):
            ranks = {part: rank for rank, part in enumerate(order)}
            reading.spec["parts"] = sorted(reading.spec["parts"], key=lambda part: ranks.get(part, len(ranks)))
        reading.call = replace(reading.call, parameters=parameters)
    return None


def _observe(reading: PartReading) -> Observation:
    if reading.skip_reason:
        return Observation(ObservedState.UNREADABLE, reading.skip_reason)
    return reading.provider.observe(reading.access, reading.call)


def _add_destructive_preview(reading: PartReading) -> None:
    """Store what a destructive call would lose, and any reasons why it cannot run, for the plan."""
    review = review_destructive_call(reading.provider, reading.access, reading.call)
    reading.blockers = review.blockers
    reading.preview_error = review.error_category
    if review.preview:
        previews_by_part = reading.spec["airlock"]  # the stored key for data loss previews
        previews_by_part[reading.call.part] = serialize_preview(review.preview)


def _store_observation(reading: PartReading, action: Action, observation: Observation) -> None:
    """Store the provider's current state ("baseline") and the call that restores it ("compensation") in the step."""
    spec = reading.spec
    part = reading.call.part  # the item that the call changes, such as one flag
    if observation.state is ObservedState.UNREADABLE:
        # A one-off action, such as sending a message, rarely has state to read unless it switches the live release.
        is_one_off = action.idempotency_class is IdempotencyClass.UNREPEATABLE
        should_be_readable = action.serves_traffic or not is_one_off
        if should_be_readable:
            reading.findings.append({"level": "warning", "text": f"Step {spec['position']}: {observation.summary}"})
        return
    is_cleanup_step = bool(spec.get("turns_off"))  # such as ending the maintenance mode that this run started
    if is_cleanup_step:
        return  # it needs no baseline or undo

    spec["baseline"][part] = dict(observation.identity)  # the values that are later compared to detect drift
    if observation.state is ObservedState.DESIRED:
        reading.findings.append(
            {"level": "ok", "text": f"Step {spec['position']} currently needs no changes: {observation.summary}"}
        )
    if inverse := reading.provider.inverse_of(reading.call, observation):
        spec["compensation"][part] = {
            "action": inverse.action,
            "parameters": dict(inverse.parameters),
            "part": inverse.part,
        }


logger = logging.getLogger(__name__)


UNKNOWN_LOSS_MESSAGE = "The step is blocked because its data loss could not be determined."


@dataclass(frozen=True)
class DestructiveReview:
    """The provider's preview of a destructive call, and the reasons that block it."""

    preview: DestructivePreview | None
    blockers: Sequence[str] = ()
    error_category: ErrorCategory | None = None


def review_destructive_call(provider: Provider, access: ConnectionConfig, call: ActionCall) -> DestructiveReview:
    """Ask the provider what a call would lose and whether it is possible. Fails closed: any error blocks it."""
    try:
        preview = provider.preview_data_loss(access, call)
    except ProviderError as error:
        return DestructiveReview(None, (f"{error} {UNKNOWN_LOSS_MESSAGE}",), error.category)
    except Exception as error:
        logger.exception("%s: internal error while previewing the data loss of %s", provider.slug, call.action)
        message = f"Could not parse the response from {provider.name} ({type(error).__name__}). {UNKNOWN_LOSS_MESSAGE}"
        return DestructiveReview(None, (message,))
    return DestructiveReview(preview, tuple(preview.refusals) if preview else ())


def serialize_preview(preview: DestructivePreview) -> PreviewSpec:
    """Serialize the preview that approvers accept as part of the plan. Times are in UTC."""
    return {
        "loses": preview.loses,
        "safety_copy": preview.safety_copy,
        "lost_from": _format_utc(preview.lost_from),
        "lost_until": _format_utc(preview.lost_until),
    }


def _format_utc(timestamp: datetime | None) -> str | None:
    return timestamp.astimezone(UTC).isoformat(timespec="seconds") if timestamp else None
