"""Restricts metric checks to data from after the change, whatever window the playbook specifies.

A rate or latency is read over the shorter window that has elapsed since. A count needs the full window, because a
shorter one would always look better. Until there is enough data, the result is unknown.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta

from apps.rollbacks.models import Step
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.states import StepKind, StepState
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig

LATEST_BUILD_UNIT = "points"  # scores of the latest build in the window, however late it arrives
MAX_QUERIES = 2
CLOCK_TOLERANCE = timedelta(seconds=2)


def get_last_change_at(planned_steps: Mapping[int, PlannedStep], steps: Iterable[Step]) -> datetime | None:
    """Return when the run last changed the system, which is when metrics start to count, or None if it has not.

    Manual steps count only if no automated change has finished.
    """
    automated_times = []
    manual_times = []
    for step in steps:
        if step.finished_at is None or step.state == StepState.SKIPPED:
            continue
        if planned_steps[step.position].mutating_connection_id:  # the step changes something through a provider
            automated_times.append(step.finished_at)
        if step.kind == StepKind.MANUAL and not planned_steps[step.position].spec.get("replaces_check"):
            manual_times.append(step.finished_at)
    return max(automated_times or manual_times, default=None)


def is_windowed(planned_step: PlannedStep) -> bool:
    """Return True if the provider check measures a metric over a time window."""
    return "window_minutes" in planned_step.check_call.parameters


def get_first_reading_at(planned_step: PlannedStep, since: datetime) -> datetime:
    """Return when the metric first has enough data from after the change at `since`."""
    declaration = planned_step.provider.get_check(planned_step.check_call.action)
    return since + timedelta(minutes=_get_min_window(planned_step), seconds=declaration.delay_seconds)


def examine_since(planned_step: PlannedStep, access: ConnectionConfig, since: datetime, now: datetime) -> CheckResult:
    """Run a metric check over only the data from after `since`, the time of the run's last change. Never raises."""
    elapsed_minutes = math.floor((now - since).total_seconds() / 60)
    window_minutes = min(float(planned_step.check_call.parameters["window_minutes"]), float(elapsed_minutes))
    # A metric source may widen the window or lag, and so still include data from before the change. In that case,
    # retry once with the window shortened by that overlap.
    min_minutes = _get_min_window(planned_step)
    for _ in range(MAX_QUERIES):
        if window_minutes < min_minutes:
            break
        check_result = _query_window(planned_step, access, window_minutes)
        measures_only_latest_build = planned_step.spec["check"]["unit"] == LATEST_BUILD_UNIT
        if measures_only_latest_build:  # older data in the window cannot affect the result
            return check_result
        overlap_minutes = _get_overlap_minutes(check_result, window_minutes, since, now)
        if check_result.value is None or overlap_minutes <= 0:
            return check_result
        window_minutes = _shorten_window(check_result, window_minutes, overlap_minutes)
    return unknown_result(
        f"Not enough data yet. Only measurements after the change at {since:%-d %b, %H:%M} UTC are used."
    )


def _get_min_window(planned_step: PlannedStep) -> float:
    declaration = planned_step.provider.get_check(planned_step.check_call.action)
    return declaration.get_min_window_minutes(float(planned_step.check_call.parameters["window_minutes"]))


def _query_window(planned_step: PlannedStep, access: ConnectionConfig, window_minutes: float) -> CheckResult:
    call = planned_step.check_call
    is_full_window = window_minutes == call.parameters["window_minutes"]
    parameters = call.parameters if is_full_window else {**call.parameters, "window_minutes": window_minutes}
    return planned_step.provider.run_check(access, ActionCall(call.action, parameters))


def _shorten_window(check_result: CheckResult, window_minutes: float, overlap_minutes: float) -> float:
    """Return the longest window without the overlap that the source does not need to widen."""
    if not check_result.resolution_seconds or not check_result.window_seconds:
        return window_minutes - math.ceil(overlap_minutes)
    usable_seconds = check_result.window_seconds - 60 * overlap_minutes
    return math.floor(usable_seconds // check_result.resolution_seconds * check_result.resolution_seconds / 60)


def _get_overlap_minutes(check_result: CheckResult, window_minutes: float, since: datetime, now: datetime) -> float:
    """Return how many minutes of the measured window precede the change at `since`. Zero or less means none.

    The window can differ from the requested one, because metric sources round its length and lag behind.
    """
    actual_window = timedelta(seconds=check_result.window_seconds or window_minutes * 60)
    window_end = check_result.as_of or now
    window_start = window_end - actual_window
    overlap = since - CLOCK_TOLERANCE - window_start
    return overlap.total_seconds() / 60
