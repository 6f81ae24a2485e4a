"""Write requests: create a restore point, or restore a project once its safety copy exists."""

from __future__ import annotations

import time
from typing import NamedTuple

from rollback_portal.adapters.supabase import client, limits, progress
from rollback_portal.adapters.supabase.client import API
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.shared.database_restores import RestoreNotReadyError, read_restore_prerequisite

TRANSIENT_STATUSES = {"COMING_UP", "RESTARTING", "UPGRADING", "RESIZING", "UNKNOWN"}
MAX_START_WAIT_SECONDS = 5.0  # time to poll for an accepted restore to start
START_WAIT_FRACTION = 0.3  # of the attempt's deadline
POLL_INTERVAL_SECONDS = 0.5


class RestoreRequest(NamedTuple):
    """A request to the backups API. `operation` describes it in messages."""

    route: str
    body: dict[str, object]
    operation: str


def create_restore_point(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Create this run's restore point, unless this step has already created it."""
    name = limits.get_run_point_name(call.parameters["name"], attempt)
    observation = read_restore_prerequisite(
        lambda: progress.observe_restore_point(access, call.parameters["name"], attempt)
    )
    is_created_by_this_step = observation.state.value == "desired" or observation.in_progress
    if is_created_by_this_step:
        return Outcome(OutcomeKind.SUCCEEDED, f"{observation.summary} Nothing was sent.")
    is_name_taken = bool(observation.readings)  # the status of an existing restore point with this name
    if is_name_taken:
        return rejected_outcome(f"{observation.summary} Nothing was sent. Choose another name.")

    path = f"{client.get_backups_path(access)}/restore-point"
    response = API.mutate(access, attempt, "POST", path, body={"name": name})
    error_text = API.extract_error_text(access, response)
    if not response.ok:
        if "exist" in error_text.lower():
            # An "already exists" error leaves it unclear whether this step created the restore point.
            return ambiguous_outcome(
                f"Supabase returned {response.status}: “{error_text}”. {UNKNOWN_EFFECT_MESSAGE}", response
            )
        return _classify_error(response, f"create restore point {name}", error_text)
    if dig(response.json(), "name") != name:
        return ambiguous_outcome(
            f"Supabase returned {response.status}, but the response did not include restore point {name}. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    return Outcome(OutcomeKind.SUCCEEDED, f"Supabase is creating restore point {name}.", status=response.status)


def restore(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Request a restore. Success only means accepted; the project is unreachable until it finishes."""
    _require_preconditions(access, call, attempt)
    route, body, operation = _build_restore_request(call)
    response = API.mutate(access, attempt, "POST", f"{client.get_backups_path(access)}/{route}", body=body)
    error_text = API.extract_error_text(access, response)
    if not response.ok:
        return _classify_error(response, operation, error_text)
    if error_text:  # a success status with an error in the body
        return ambiguous_outcome(
            f"Supabase returned {response.status} with an error: “{error_text}”. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    status = _wait_for_restore_start(access, attempt)
    status_note = f" Project status: {status}." if status else ""
    return Outcome(
        OutcomeKind.SUCCEEDED,
        f"Supabase accepted the request to {operation}.{status_note} The project is unavailable until the "
        "restore finishes.",
        status=response.status,
        evidence={"status": status, **body},
    )


def _require_preconditions(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> None:
    """Raise unless the project is active, its current data has been copied, and the restore target is available."""
    status = str(read_restore_prerequisite(lambda: client.fetch_project(access))["status"])
    if status in TRANSIENT_STATUSES:
        text = f"The project is currently {sanitise_text(status)}. Nothing was sent."
        raise RestoreNotReadyError(Outcome(OutcomeKind.RETRY_LATER, text, retryable=True))
    if not status.startswith("ACTIVE"):
        text = f"{progress.describe_status(status)} Nothing was sent: only an active project can be restored."
        raise RestoreNotReadyError(rejected_outcome(text, needs_operator=True))

    copy_error = read_restore_prerequisite(lambda: limits.check_safety_copy(access, call.parameters, attempt))
    if copy_error:
        raise RestoreNotReadyError(rejected_outcome(f"{copy_error} Nothing was sent."))

    reasons = read_restore_prerequisite(lambda: limits.validate_restore_target(access, call))
    if reasons:
        raise RestoreNotReadyError(rejected_outcome(f"{' '.join(reasons)} Nothing was sent."))


def _build_restore_request(call: ActionCall) -> RestoreRequest:
    if call.action == "restore_to_time":
        target_time = limits.get_target_time(call.parameters)
        operation = f"restore the project to {limits.format_timestamp(target_time)}"
        return RestoreRequest("restore-pitr", {"recovery_time_target_unix": int(target_time.timestamp())}, operation)
    if call.action == "restore_backup":
        backup_id = int(call.parameters["backup"])
        return RestoreRequest("restore", {"id": backup_id}, f"restore the project from backup {backup_id}")
    name = call.parameters["name"]
    # Supabase's endpoint for restoring to a restore point is called "undo".
    return RestoreRequest("undo", {"name": name}, f"restore the project to restore point {name}")


def _wait_for_restore_start(access: ConnectionConfig, attempt: AttemptContext) -> str:
    """Poll until the project leaves its ACTIVE status or the wait times out. Return the last status, or ""."""
    deadline = time.monotonic() + min(MAX_START_WAIT_SECONDS, attempt.deadline_seconds * START_WAIT_FRACTION)
    status = ""
    while True:
        try:
            status = sanitise_text(client.fetch_project(access)["status"])
        except ProviderError:
            return status  # the restore was already accepted, so a failed poll must not fail the step
        if not status.startswith("ACTIVE") or time.monotonic() > deadline:
            return status
        time.sleep(POLL_INTERVAL_SECONDS)


def _classify_error(response: Response, operation: str, error_text: str) -> Outcome:
    if response.status == 402:
        text = (
            f"Could not {operation}: your Supabase plan does not allow it (“{error_text}”). Nothing was "
            "changed. Upgrade the plan, or use a database dump."
        )
        return rejected_outcome(text, response=response, error_text=error_text)
    return classify_error_response(response, operation, error_text)
