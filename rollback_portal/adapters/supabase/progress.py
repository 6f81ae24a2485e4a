"""Observation and verification of restores and restore points.

A Supabase restore has no ID and leaves no marker, so it is impossible to determine what was restored. Only the project
status is read, plus the Postgres start time to avoid reporting success too early.
"""

from __future__ import annotations

from rollback_portal.adapters.supabase import client, limits
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import sanitise_text

FAILURE_MESSAGES = {
    "RESTORE_FAILED": "Supabase reports that the restore failed",
    "INIT_FAILED": "Supabase reports that the project failed to start",
    "REMOVED": "Supabase reports that the project was removed",
}
DATABASE_SERVICES = ("db",)


def observe_restore(access: ConnectionConfig, attempt: AttemptContext | None) -> Observation:
    """Report the restore as UNREADABLE, because Supabase exposes only the project status, not which restore ran."""
    status = sanitise_text(client.fetch_project(access)["status"])
    text = f"The project is {status}. Supabase does not report which restore was applied."
    # `attempt` is None during planning. A restore that is running then was started by something else.
    in_progress = attempt is not None and status == "RESTORING"
    return Observation(ObservedState.UNREADABLE, text, readings={"status": status}, in_progress=in_progress)


def observe_restore_point(access: ConnectionConfig, requested_name: str, attempt: AttemptContext | None) -> Observation:
    """Report DESIRED if this rollback step created the restore point and it is available, and OTHER if not."""
    identity = {"restore_point": requested_name}  # compared between observations to detect drift
    name = limits.get_run_point_name(requested_name, attempt)  # adds a suffix that is unique to the run
    point = client.fetch_restore_point(access, name)
    if point is None:
        return Observation(ObservedState.OTHER, f"Restore point {name} does not exist yet.", identity)

    readings = {"status": point.status}
    # These are this function's readings from before the step's first request, or None if it has sent no request.
    # They include a status only if the point already existed then.
    readings_before_request = attempt.baseline_readings if attempt else None
    predates_step = readings_before_request is None or "status" in readings_before_request
    if predates_step:
        text = f"Restore point {name} predates this step and does not include later writes."
        return Observation(ObservedState.OTHER, text, identity, readings)
    if point.status == "PENDING":
        text = f"Supabase is creating restore point {name}."
        return Observation(ObservedState.OTHER, text, identity, readings, in_progress=True)
    if point.status != "AVAILABLE":
        return Observation(
            ObservedState.OTHER, f"Restore point {name} is {sanitise_text(point.status)}.", identity, readings
        )
    return Observation(ObservedState.DESIRED, f"Restore point {name} is available.", identity, readings)


def verify_restore(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify that the project is healthy again after the restore. Raises ProviderError."""
    status = str(client.fetch_project(access)["status"])
    if status in FAILURE_MESSAGES:
        return Verification(VerificationStatus.VIOLATED, describe_status(status), (("failed", f"project: {status}"),))
    if status != "ACTIVE_HEALTHY":
        project_line = ("running", f"project: {sanitise_text(status)}")
        return Verification(VerificationStatus.NOT_YET, describe_status(status), (project_line,))

    database_status, error = client.fetch_service_health(access, DATABASE_SERVICES)["db"]
    project_line = ("done", "project: ACTIVE_HEALTHY")
    if database_status != "ACTIVE_HEALTHY":
        text = (
            f"The project is active, but its database is {sanitise_text(database_status)}. "
            f"{limits.CONTACT_SUPPORT_MESSAGE}"
        )
        database_line = ("running", f"database: {sanitise_text(error or database_status)}")
        return Verification(VerificationStatus.NOT_YET, text, (project_line, database_line))
    return _verify_postgres_restarted(access, call, attempt)


def _verify_postgres_restarted(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify that a healthy project has been restored, rather than still waiting for the restore to begin.

    A restore restarts Postgres, so an old start time means that it has not run. Passes if either time is unknown.
    """
    started_at = client.fetch_postgres_start_time(access)
    earliest_restart = limits.get_earliest_restart_time(access, call, attempt)
    if started_at and earliest_restart and started_at < earliest_restart:
        text = (
            "Supabase accepted the restore but has not started it: Postgres has been running since "
            f"{limits.format_timestamp(started_at)}. {limits.CONTACT_SUPPORT_MESSAGE}"
        )
        return Verification(VerificationStatus.NOT_YET, text, (("running", text),))

    lines = [("done", "project: ACTIVE_HEALTHY"), ("done", "database: ACTIVE_HEALTHY")]
    if started_at:
        lines.append(("done", f"Postgres started at {limits.format_timestamp(started_at)}"))
    return Verification(VerificationStatus.SATISFIED, "The project is healthy after the restore.", tuple(lines))


def verify_restore_point(observation: Observation) -> Verification:
    """Convert a restore point observation into a verification result."""
    summary = observation.summary
    if observation.state is ObservedState.DESIRED:
        return Verification(VerificationStatus.SATISFIED, summary, (("done", summary),))
    if observation.readings.get("status") in ("FAILED", "REMOVED"):
        return Verification(VerificationStatus.VIOLATED, summary, (("failed", summary),), cause=observation.cause)
    return Verification(VerificationStatus.NOT_YET, summary, (("running", summary),), cause=observation.cause)


def describe_status(status: str) -> str:
    """Describe an unhealthy project status and when to contact Supabase support."""
    if status in FAILURE_MESSAGES:
        return (
            f"{FAILURE_MESSAGES[status]} ({status}). The project may be unavailable. Contact Supabase support "
            f"now ({client.SUPPORT_URL})."
        )
    if status == "RESTORING":
        return (
            "Supabase is restoring the project, which is unavailable until then. Do not interrupt the "
            f"restore. {limits.CONTACT_SUPPORT_MESSAGE}"
        )
    if status == "INACTIVE":
        return "The project is paused. Resume it in the Supabase dashboard."
    return f"The project is {sanitise_text(status)}, not yet ACTIVE_HEALTHY. {limits.CONTACT_SUPPORT_MESSAGE}"
