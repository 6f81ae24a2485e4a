"""Builds the `StateReport` of environments."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime
from uuid import UUID

from apps.deployments.models import Environment
from apps.health.models import Condition, ConditionKind
from apps.incidents.models import Incident
from apps.rollbacks.diagnosis.actions import describe_action
from apps.rollbacks.diagnosis.state import State, load_states
from apps.rollbacks.diagnosis.statements import Observation, StateReport
from apps.rollbacks.diagnosis.table import observe, select_next_step
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.changes import Change, ChangeHistory, load_histories
from apps.timeline.clock_state import adjust_time


def load_reports(environments: Iterable[Environment], incident: Incident | None = None) -> dict[UUID, StateReport]:
    """Return each environment's report, by ID, with the same number of queries for any number of them.

    It chooses no target, so a faulty release's step is `Advice.REVERT_OR_FIX`. `diagnose` says which of the two.
    """
    return build_reports(load_states(list(environments), incident).values())


def build_reports(states: Collection[State]) -> dict[UUID, StateReport]:
    histories = load_histories([state.environment for state in states])
    return {state.environment.pk: build_report(state, histories[state.environment.pk]) for state in states}


def build_report(state: State, history: ChangeHistory) -> StateReport:
    step = select_next_step(state)
    runs = [
        run
        for run in reversed(state.approved_runs)
        if _is_response(run, state) or (step is not None and step.run_id == run.pk)
    ]
    actions = {run: action for run in runs if (action := describe_action(run))}
    upstream = (
        Observation(row.started_at, row.description, is_ongoing=row.started_at < state.now)
        for row in state.upstream_failures
    )
    return StateReport(
        observed=(*(observe(row, state) for row in state.conditions if not _predates_release(row, state)), *upstream),
        changed=tuple(
            Observation(change.at, _describe_change(change, state))
            for change in history.list_changes(state.failure_started_at or state.now)
            if not any(_has_made(run, change) for run in actions)
        ),
        done=tuple(actions.values()),
        next_step=step,
    )


def _predates_release(condition: Condition, state: State) -> bool:
    """Checks that last failed before the live release, as during its own switch, say nothing about it."""
    live_since = state.environment.live_since
    return condition.kind == ConditionKind.CHECKS and live_since is not None and condition.last_seen_at < live_since


def _is_response(run: Rollback, state: State) -> bool:
    if any(run.incident_id == row.incident.pk for row in state.incidents):
        return True
    return _is_before(state.failure_started_at, run.finished_at or state.now)


def _describe_change(change: Change, state: State) -> str:
    """Attribute a switch to the run that made it, even if that run answered an earlier failure."""
    for run in state.approved_runs:
        is_own_switch = _has_made(run, change) and change.at <= adjust_time(run.finished_at or state.now)
        if is_own_switch and (action := describe_action(run)):
            return action.text
    return change.text


def _has_made(run: Rollback, change: Change) -> bool:
    """Return whether the change is the run's own switch, which its action states."""
    return change.restored_deployment_id == run.target_id and _is_before(run.approved_at, change.at)


def _is_before(first: datetime | None, second: datetime) -> bool:
    return first is not None and adjust_time(first) <= adjust_time(second)
