"""Dispatches a workflow that does not support the marker, and tracks its run on a best-effort basis.

The run is identified from the dispatch response, or as the one new entry in the run list. Only the dispatching process
has that information, so after it exits the outcome is unknown. A dispatch is never sent twice.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass, replace
from functools import partial

from rollback_portal.adapters.github.client import get_json_or_none
from rollback_portal.adapters.github.workflow_run import (
    build_run_observation,
    describe_workflow,
    list_dispatched_runs,
    send_dispatch,
    serialize_inputs,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Observation,
    ObservedState,
    Outcome,
)
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.code_hosts import verify_workflow_run

MAX_TRACKED_DISPATCHES = 1000


@dataclass(frozen=True)
class Dispatch:
    """A dispatch that was sent: the run ID that GitHub returned, and the runs that existed before it."""

    prior_run_ids: frozenset[object] | None  # None if the runs could not be listed
    run_id: int | None = None


class DispatchCache:
    """This process's recent dispatches by idempotency key. Single dict operations are thread-safe."""

    def __init__(self) -> None:
        self._dispatches: OrderedDict[str, Dispatch] = OrderedDict()

    def put(self, key: str, dispatch: Dispatch) -> None:
        """Store a dispatch, evicting the oldest when the cache is full."""
        self._dispatches[key] = dispatch
        while len(self._dispatches) > MAX_TRACKED_DISPATCHES:
            self._dispatches.popitem(last=False)

    def get(self, key: str) -> Dispatch | None:
        return self._dispatches.get(key)


DISPATCHES = DispatchCache()


def _observe_run(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report the state of the workflow run that this step started. Only the worker that dispatched it knows the run."""
    dispatch = DISPATCHES.get(attempt.idempotency_key) if attempt else None
    if dispatch is None:
        list_dispatched_runs(access, call)  # fail early if the runs cannot be listed
        return Observation(
            ObservedState.OTHER,
            f"This worker has no record of starting {describe_workflow(call)} for this step.",
            {"run": "unknown"},
        )
    run = _find_dispatched_run(access, call, dispatch)
    if run is None:
        return Observation(
            ObservedState.OTHER, f"GitHub has not listed the run of {describe_workflow(call)} yet.", {"run": "unknown"}
        )
    return build_run_observation(call, run)


def _dispatch_workflow(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Dispatch the workflow. The existing runs are recorded first, to identify the new one if no ID is returned."""
    prior_run_ids = read_prerequisite(partial(_snapshot_run_ids, access, call))
    dispatch = Dispatch(prior_run_ids)
    DISPATCHES.put(attempt.idempotency_key, dispatch)
    outcome = send_dispatch(access, call, attempt, serialize_inputs(call))
    run_id = outcome.evidence.get("run")
    if isinstance(run_id, int):
        DISPATCHES.put(attempt.idempotency_key, replace(dispatch, run_id=run_id))
    return outcome


def _snapshot_run_ids(access: ConnectionConfig, call: ActionCall) -> frozenset[object] | None:
    """Return the IDs of the workflow's existing runs, or None if GitHub refuses to list them.

    Invalid credentials still raise AccessDeniedError.
    """
    try:
        return frozenset(dig(run, "id") for run in list_dispatched_runs(access, call))
    except AccessDeniedError as error:
        if error.cause and error.cause.category is ErrorCategory.CREDENTIALS:
            raise
        return None  # dispatch anyway: that request either fails with its own error or may return the run's ID


def _find_dispatched_run(access: ConnectionConfig, call: ActionCall, dispatch: Dispatch) -> object:
    """Return the workflow run that the dispatch started, or None if GitHub does not show it yet.

    Without a run ID, look for the one run that did not exist before the dispatch. If the run cannot be identified,
    raise AccessDeniedError, which tells the caller that retrying will not help.
    """
    if dispatch.run_id is not None:
        # A new run may return 404 at first.
        return get_json_or_none(access, f"/actions/runs/{dispatch.run_id}", subject=f"Workflow run {dispatch.run_id}")
    if dispatch.prior_run_ids is None:
        raise AccessDeniedError(
            "GitHub did not return a run ID, and the token does not have permission to list workflow runs."
        )
    new_runs = [run for run in list_dispatched_runs(access, call) if dig(run, "id") not in dispatch.prior_run_ids]
    if len(new_runs) > 1:
        raise AccessDeniedError(
            f"Could not identify this step's run: {len(new_runs)} new runs of {describe_workflow(call)} have started."
        )
    return new_runs[0] if new_runs else None


UNMARKED_DISPATCH_HANDLER = ActionHandler(_observe_run, _dispatch_workflow, verify_workflow_run)
