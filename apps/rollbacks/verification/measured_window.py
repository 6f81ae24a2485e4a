"""Keeps what was before a change out of every number that shall prove it, whatever window the playbook names.

A share or a time is read over the shorter window that has passed since; a count needs the whole one, for a shorter one
would always look better. Until there is enough, nothing is known.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta

from apps.rollbacks.models import Step
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.states import StepState
from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.contract import Access, Call, CheckResult

NEWEST = "points"  # the unit of what is told of the newest build within the window, however long that takes to come
SLACK = timedelta(seconds=2)


def changed_at(planned: Mapping[int, PlannedStep], steps: Iterable[Step]) -> datetime | None:
    """Return when the newest change of a run was seen to have taken effect; None where it has changed nothing."""
    done = [step for step in steps if step.finished_at and step.state != StepState.SKIPPED]
    by_itself = [step.finished_at for step in done if planned[step.position].changes_through]
    by_hand = [step.finished_at for step in done if step.kind == "human"]
    return max(filter(None, by_itself or by_hand), default=None)


def measures(planned: PlannedStep) -> bool:
    """Say whether a provider's check tells a number over a window."""
    return "window_minutes" in planned.question.parameters


def tells_from(planned: PlannedStep, since: datetime) -> datetime:
    """Return from when on the number can be told at all; the time of a check begins only then."""
    return since + timedelta(minutes=_least(planned) + 1)


def examine_since(planned: PlannedStep, access: Access, since: datetime, now: datetime) -> CheckResult:
    """Ask a measuring check over the part of its window that lies after `since`; never raises."""
    passed = math.floor((now - since).total_seconds() / 60)
    window = min(float(planned.question.parameters["window_minutes"]), float(passed))
    for _ in range(2):
        if window < _least(planned):
            break
        told = _ask(planned, access, window)
        before = _minutes_before(told, window, since, now) if planned.said["check"]["unit"] != NEWEST else 0.0
        if told.value is None or before <= 0:
            return told
        window -= math.ceil(before)
    return unreadable(f"Only what is measured after the change at {since:%H:%M} UTC counts. That is not enough yet.")


def _least(planned: PlannedStep) -> float:
    declared = planned.provider.declared_check(planned.question.action)
    return declared.least_minutes(float(planned.question.parameters["window_minutes"]))


def _ask(planned: PlannedStep, access: Access, window: float) -> CheckResult:
    question = planned.question
    whole = window == question.parameters["window_minutes"]
    parameters = question.parameters if whole else {**question.parameters, "window_minutes": window}
    return planned.provider.examine(access, Call(question.action, parameters))


def _minutes_before(told: CheckResult, window: float, since: datetime, now: datetime) -> float:
    """Return how far the number reaches back before the change: sources round, and lag behind."""
    real = timedelta(seconds=told.window_seconds or window * 60)
    return (since - SLACK - ((told.as_of or now) - real)).total_seconds() / 60
