"""Predicts what each step of a plan would do, from the providers' current state. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial

from django.db import connections

from apps.checks.url_checks import run_check
from apps.deployments.models import Environment
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.formatting import get_executor_name
from apps.rollbacks.planning.plan_types import CheckSpec, StepSpec
from apps.rollbacks.planning.preconditions import prepare_provider_check
from apps.rollbacks.planning.provider_state import PartObservation, StepObservations
from apps.rollbacks.planning.read_policy import ReadPolicy
from apps.rollbacks.progress.steps import replace_references
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import ObservedState
from rollback_portal.sdk.results import ErrorCause

MAX_CONCURRENT_CHECKS = 6
OBSERVATION_MARKS = {
    ObservedState.DESIRED: "passed",
    ObservedState.OTHER: "pending",
    ObservedState.UNREADABLE: "unknown",
}
CHECK_PREDICTIONS = {
    True: ("passed", "This check would pass now."),
    False: ("failed", "This check would fail now."),
    None: ("unknown", "Could not determine whether this check would pass. It would be retried until it times out."),
}


@dataclass(frozen=True)
class ReadError:
    """Why a step's current state could not be read. `cause` is the provider's error, if there was one."""

    message: str
    cause: ErrorCause | None


@dataclass(frozen=True)
class StepPrediction:
    """A step's current observations, each marked passed, pending, failed or unknown, and what it would do."""

    observations: tuple[tuple[str, str], ...] = ()
    expected_action: str = ""
    read_errors: tuple[ReadError, ...] = ()


def predict_steps(
    environment: Environment,
    steps: Sequence[StepSpec],
    observations: StepObservations,
    *,
    read_policy: ReadPolicy,
) -> dict[int, StepPrediction]:
    """Return a prediction for each step position. Call outside a transaction.

    `observations` were collected from providers during planning; checks are run here, concurrently.
    """
    checks = dict(_iter_checks(environment, steps, read_policy))
    with ThreadPoolExecutor(MAX_CONCURRENT_CHECKS, thread_name_prefix="foreseeing") as pool:
        results = pool.map(_run_in_thread, checks.values())
        predictions = dict(zip(checks.keys(), results, strict=True))

    for spec in steps:
        position = spec["position"]
        if position not in checks:
            predictions[position] = _predict_action(spec, observations.get(position, ()))

    positions = [spec["position"] for spec in steps]
    return {position: _format_references(predictions[position], environment) for position in positions}


def _format_references(prediction: StepPrediction, environment: Environment) -> StepPrediction:
    observations = tuple((mark, replace_references(text, environment)) for mark, text in prediction.observations)
    return replace(prediction, observations=observations)


def _iter_checks(
    environment: Environment, steps: Sequence[StepSpec], read_policy: ReadPolicy
) -> Iterator[tuple[int, Callable[[], StepPrediction]]]:
    """Yield the position of each check step, with a callable that runs the check."""
    for spec in steps:
        if spec["kind"] != StepKind.CHECK:
            continue
        planned_step = PlannedStep(spec)
        if planned_step.compares_row_counts:
            yield spec["position"], _predict_row_count_check
        elif planned_step.is_provider_check:
            yield spec["position"], _prepare_provider_check(planned_step, read_policy)
        elif reason := read_policy.authorise_url_check(spec):
            yield spec["position"], partial(_predict_check, None, reason)
        else:
            yield spec["position"], partial(_predict_url_check, environment, spec["check"])


def _predict_row_count_check() -> StepPrediction:
    return StepPrediction((), "Row counts would be recorded before the first change and compared in this step.")


def _predict_url_check(environment: Environment, check: CheckSpec) -> StepPrediction:
    result = run_check(environment, check)
    return _predict_check(None if result.unreadable else result.ok, result.message)


def _prepare_provider_check(planned_step: PlannedStep, read_policy: ReadPolicy) -> Callable[[], StepPrediction]:
    check = prepare_provider_check(planned_step, read_policy)

    def run_provider_check() -> StepPrediction:
        check_result = check()
        return _predict_check(check_result.passed, check_result.message, check_result.cause)

    return run_provider_check


def _predict_check(passes: bool | None, message: str, cause: ErrorCause | None = None) -> StepPrediction:
    """Return the prediction for a check's result. `passes` is None if the result could not be read."""
    mark, expected_action = CHECK_PREDICTIONS[passes]
    observation = (mark, message)
    read_errors = (ReadError(message, cause),) if passes is None else ()
    return StepPrediction(observations=(observation,), expected_action=expected_action, read_errors=read_errors)


def _run_in_thread(check: Callable[[], StepPrediction]) -> StepPrediction:
    try:
        return check()
    finally:
        connections.close_all()


def _predict_action(spec: StepSpec, observations: Sequence[PartObservation]) -> StepPrediction:
    """Predict what a non-check step would do. `observations` has the state of each resource that it changes."""
    if spec["kind"] == StepKind.MANUAL:
        return StepPrediction(expected_action="The run would wait for this manual step to be completed.")
    if spec["kind"] == StepKind.GATE:
        return StepPrediction(expected_action="The run would wait for approval.")
    is_message_step = spec.get("rendered_when_sent")
    if is_message_step:
        return StepPrediction(expected_action=f"The message above would be sent to {get_executor_name(spec)}.")

    lines = []
    read_errors = []
    for resource_name, observation in observations:
        text = observation.summary
        if resource_name and resource_name not in text:
            text = f"{resource_name}: {text}"
        lines.append((OBSERVATION_MARKS[observation.state], text))
        if observation.state is ObservedState.UNREADABLE:
            read_errors.append(ReadError(observation.summary, observation.cause))
    states = [observation.state for _, observation in observations]
    return StepPrediction(tuple(lines), _describe_requests(spec, states), tuple(read_errors))


def _describe_requests(spec: StepSpec, states: Sequence[ObservedState]) -> str:
    """Describe the provider requests that a step would send. `states` has one entry per resource that it changes."""
    provider_name = get_executor_name(spec)
    pending_count = len(states) - states.count(ObservedState.DESIRED)
    if not pending_count:
        reason = "already in the desired state" if states else "nothing to change"
        return f"No request would be sent: {reason}."
    # An unrepeatable (class "D") action, such as sending a message, rarely has any state to read.
    should_be_readable = spec["idempotency_class"] != "D"
    if should_be_readable and ObservedState.UNREADABLE in states:
        return f"{provider_name} would be queried again first. No request is sent until the current state can be read."
    requests_label = "1 request" if pending_count == 1 else f"{pending_count} sequential requests"
    if ObservedState.UNREADABLE in states:
        return f"{provider_name} would receive {requests_label}."
    return f"{provider_name} would receive {requests_label} and be polled until the change is verified."
