"""Builds the step rows of the run page: state, timings, attempts, readings and log."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import NamedTuple

from django.core.exceptions import ObjectDoesNotExist
from django.db.models import F, Window
from django.db.models.functions import RowNumber
from django.urls import reverse

from apps.deployments.models import Environment
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks.models import Attempt, LogLine, Rollback, Step
from apps.rollbacks.outcomes.changes import Outcome, get_step_change, has_run, is_marked_done
from apps.rollbacks.outcomes.step_outcomes import describe_uninterruptible_step, list_part_results
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.formatting import describe_step, format_step_approvers, get_executor_name
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec
from apps.rollbacks.progress.runner_jobs import StepJobs
from apps.rollbacks.states import (
    ACTIVE_STATES,
    FINAL_STATES,
    STEP_IN_PROGRESS_STATES,
    STUCK_STEP_STATES,
    AttemptState,
    StepApprovalState,
    StepKind,
    StepState,
)
from apps.rollbacks.verification import hold_time, row_counts

MAX_LOG_LINES = 40
MAX_VERSION_LOOKUPS = 50  # recent releases shown by version
MIN_REFERENCE_LENGTH = 6  # a shorter reference could match ordinary text
READING_MARKS = {"done": "passed", "running": "running", "failed": "failed"}
DIRECTIONS = {"→": "sent", "←": "answered"}
EXPANDED_STATES = STEP_IN_PROGRESS_STATES | STUCK_STEP_STATES


def build_step_rows(
    rollback: Rollback,
    steps: list[Step],
    plan: PlanDocument,
    role_labels: Mapping[str, str],
    jobs: Mapping[int, StepJobs],
) -> list[dict[str, object]]:
    """Return the `parts/_step_row.html` context for each step. The steps' attempts should be prefetched."""
    current_positions = [step.position for step in steps if step.state in EXPANDED_STATES]
    logs = load_logs(rollback, current_positions)  # the other logs are loaded when their rows are opened
    return [
        {
            **_build_row(rollback, step, spec, logs[step.position]),
            **_build_approval_fields(rollback, step, spec, role_labels),
            **_build_job_fields(step, jobs.get(step.position)),
        }
        for step, spec in zip(steps, plan["steps"], strict=True)
    ]


def build_step_outlines(rollback: Rollback, steps: list[Step], plan: PlanDocument) -> list[dict[str, object]]:
    """Return only each step's state and how cancelling affects it. Runs no queries."""
    return [_build_outline(rollback, step, spec) for step, spec in zip(steps, plan["steps"], strict=True)]


def format_with_versions(text: str, rollback: Rollback) -> str:
    """Replace the provider's deployment IDs in a message with versions. One query, cached."""
    return replace_references(text, rollback.environment)


def replace_references(text: str, environment: Environment) -> str:
    """Replace the provider's IDs for the environment's recent deployments, such as "dpl_8fK2x", with their versions."""
    # Cache the versions on the instance, since this runs for every message on a page.
    if "_versions" not in environment.__dict__:
        newest_first = environment.deployments.order_by("-deployed_at").values_list("reference", "version")
        environment.__dict__["_versions"] = list(newest_first[:MAX_VERSION_LOOKUPS])
    for reference, version in environment.__dict__["_versions"]:
        if len(reference) >= MIN_REFERENCE_LENGTH:  # a shorter one could match ordinary text
            text = text.replace(reference, version)
    return text


def get_display_state(rollback: Rollback, step: Step, spec: StepSpec) -> dict[str, str]:
    """Return the step's status icon ("mark"), with a custom label where the default one would mislead."""
    if step.state == StepState.PENDING and rollback.state in FINAL_STATES:
        return {"mark": step.state, "status_label": "Not finished" if has_run(step) else "Not run"}
    if step.kind == StepKind.MANUAL and step.state == StepState.RUNNING and rollback.state not in FINAL_STATES:
        return {"mark": step.state, "status_label": "Manual step"}
    if step.state == StepState.SKIPPED and step.hold_progress:
        return {"mark": step.state, "status_label": "Ended early"}
    if is_marked_done(step):  # by an operator, so the portal has not verified it
        return {"mark": "unknown", "status_label": "Marked done"}
    # An action that waits for an operator has the state UNKNOWN. If its effect is known, show it as a failure instead.
    awaits_operator = step.state == StepState.UNKNOWN and step.kind == StepKind.ACTION
    is_known_failure = awaits_operator and get_step_change(step, spec).effect != Outcome.UNKNOWN
    if is_known_failure:
        return {"mark": "failed", "status_label": "Failed" if has_run(step) else "Blocked"}
    return {"mark": step.state}


def list_readings(step: Step, rollback: Rollback) -> list[dict[str, str]]:
    """Return the verification reading for each location, as a mark and text."""
    return [_parse_reading(line["mark"], format_with_versions(line["text"], rollback)) for line in step.readings]


class LocationCount(NamedTuple):
    """At how many locations a step's effect is verified, out of all at which it is checked."""

    verified: int
    total: int


def count_verified(step: Step | None) -> LocationCount:
    readings = step.readings if step and not _has_progress_lines(step) else []
    return LocationCount(verified=sum(reading["mark"] == "done" for reading in readings), total=len(readings))


def get_support_url(step: Step) -> str:
    """Return the provider's support link if the step failed or its outcome is unknown."""
    return registry.get_provider(step.provider).support if step.provider and step.state in STUCK_STEP_STATES else ""


def _has_progress_lines(step: Step) -> bool:
    """Return True if the readings are the last output of a long call, which verification later replaces."""
    return (
        step.kind == StepKind.ACTION
        and not step.applied_at
        and all(line["mark"] == "running" for line in step.readings)
    )


def _build_outline(rollback: Rollback, step: Step, spec: StepSpec) -> dict[str, object]:
    """Return a step's name and state for templates and, while it is in progress, its timeout and cancel notice."""
    row: dict[str, object] = {
        "position": step.position,
        "title": step.name,
        "state": step.state,
        "by_hand": step.kind == StepKind.MANUAL,
    }
    if step.state not in STEP_IN_PROGRESS_STATES or rollback.state in FINAL_STATES:
        return {**row, "runs_on": ""}
    cancel_notice = describe_uninterruptible_step(step, spec)  # says that it keeps running if the run is cancelled
    # An in-flight provider call's own timeout takes precedence over the step's.
    time_limit_fields = _build_long_call_fields(step, spec) or _build_timeout_fields(step)
    return {**row, "runs_on": cancel_notice, **time_limit_fields}


def _build_row(rollback: Rollback, step: Step, spec: StepSpec, log: list[dict[str, object]]) -> dict[str, object]:
    """Return a step's context for `parts/_step_row.html`, without its approval and runner jobs."""
    in_progress = step.state in STEP_IN_PROGRESS_STATES and rollback.state not in FINAL_STATES
    is_highlighted = step.state in EXPANDED_STATES  # in progress or stuck
    starts_unfolded = in_progress and step.kind != StepKind.MANUAL
    timer_start = step.started_at if in_progress and rollback.state in ACTIVE_STATES else None

    counts = row_counts.build_table_rows(step.baseline) if step.kind == StepKind.CHECK else []
    result_lines: list[dict[str, str]] = []
    if not counts:  # a row count check shows its table instead
        result_lines = list_readings(step, rollback) or list_part_results(step, spec)
    elapsed_seconds = None
    if step.started_at and step.finished_at:
        elapsed_seconds = (step.finished_at - step.started_at).total_seconds()

    row: dict[str, object] = {
        "line": _format_summary(rollback, step, spec),
        "has_typed_line": step.kind == StepKind.MANUAL or step.state == StepState.SKIPPED or is_marked_done(step),
        "result": _format_result(rollback, step, spec),
        "attempts": _format_attempts(step),
        "parts": ", ".join(filter(None, spec.get("parts", []))),
        "executor": get_executor_name(spec),
        "used": elapsed_seconds,
        "usual": step.typical_seconds,
        "since": timer_start,
        "is_current": is_highlighted,
        "open": starts_unfolded,
        "proofs": result_lines,
        "counts": counts,
        "log": log,
        "log_url": reverse("rollbacks:run_log", args=[rollback.pk]) if step.started_at else "",
        "attempt_count": len(step.attempts.all()),
        "support": get_support_url(step),
    }

    if in_progress:
        row |= _build_hold_fields(step)
    if is_highlighted:
        row |= _build_provider_link(rollback, spec)
    return {**row, **get_display_state(rollback, step, spec), **_build_outline(rollback, step, spec)}


def _build_hold_fields(step: Step) -> dict[str, object]:
    """For a check that must keep passing for some time, return its progress."""
    progress = hold_time.parse_progress(step.hold_progress)
    if not progress:
        return {}
    return {
        "holds": {
            "since": progress.passing_since,
            "until": progress.completes_at,
            "needed": progress.required,
        }
    }


def _build_job_fields(step: Step, jobs: StepJobs | None) -> dict[str, object]:
    """Add the step's runner jobs, whose output makes the progress lines redundant."""
    return {"jobs": jobs, "proofs": []} if jobs and _has_progress_lines(step) else {"jobs": jobs}


def _build_approval_fields(
    rollback: Rollback, step: Step, spec: StepSpec, role_labels: Mapping[str, str]
) -> dict[str, str]:
    """Return the summary (`line`) and status label of a pending step that has its own approval, or {}."""
    if step.state != StepState.PENDING or rollback.state in FINAL_STATES:
        return {}
    approvers = format_step_approvers(spec, role_labels)
    if not approvers:
        return {}
    lines = {
        StepApprovalState.NEEDED: f"Requires approval from {approvers}",
        StepApprovalState.ASKED: f"Waiting for approval from {approvers}",
        StepApprovalState.GRANTED: f"Approved by {approvers}",
        StepApprovalState.REFUSED: step.message,
    }
    state_labels = {StepApprovalState.ASKED: "Waiting for approval", StepApprovalState.REFUSED: "Rejected"}
    approval_state = StepApprovalState(step.approval_state)
    return {
        "result": lines[approval_state],
        "line": lines[approval_state],
        "status_label": state_labels.get(approval_state, ""),
    }


def _format_summary(rollback: Rollback, step: Step, spec: StepSpec) -> str:
    """Return the first line of a step's details: what it will do, or what happened."""
    if step.state == StepState.PENDING:
        description = format_with_versions(describe_step(spec), rollback)
        return (
            f"{get_executor_name(spec)} · {description}"
            if step.kind == StepKind.ACTION and description
            else description
        )
    if step.state in STEP_IN_PROGRESS_STATES:
        return spec.get("expect", "")  # the result that the operator of a manual step should see
    return format_with_versions(_describe_purge(step) or step.message, rollback)


def _describe_purge(step: Step) -> str:
    """Return what a completed cache step deleted. Its own message says only that nothing is left."""
    if step.role != "cache" or step.state != StepState.SUCCEEDED or is_marked_done(step):
        return ""
    attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    return " ".join(attempt.message for attempt in attempts if attempt.state == AttemptState.SUCCEEDED)


def _format_result(rollback: Rollback, step: Step, spec: StepSpec) -> str:
    """Return the short result beside a step's name, or "" if its status says enough."""
    if step.compensated:
        return "Undone"
    is_undo_pending = bool(step.undo_until)
    if is_undo_pending:
        return "Undo requested, not yet verified"
    if step.state in STUCK_STEP_STATES and step.cause:  # the provider error that stopped the step
        http_status = step.cause["status"]
        if http_status:
            return f"{http_status} from {get_executor_name(spec)}"
    latest_attempt = _get_latest_attempt(step)
    if step.state == StepState.RUNNING and latest_attempt and latest_attempt.number > 1:
        return f"Attempt {latest_attempt.number}"

    is_completed_action = (
        step.kind == StepKind.ACTION and step.state == StepState.SUCCEEDED and not is_marked_done(step)
    )
    if not is_completed_action:
        return ""
    change = get_step_change(step, spec)
    if change.effect == Outcome.UNCHANGED:
        return "No change"
    if spec.get("serves_traffic"):
        return f"Switched to {rollback.target.version}"
    cache_purge_summary = _describe_purge(step)
    return cache_purge_summary or ", ".join(change.parts)  # the changed resources, such as feature flags


def _get_latest_attempt(step: Step) -> Attempt | None:
    attempts = (attempt for attempt in step.attempts.all() if attempt.kind == "apply")
    return max(attempts, key=lambda attempt: (attempt.intended_at, attempt.number), default=None)


def _format_attempts(step: Step) -> str:
    """Describe the latest attempt if it was a retry or the step is still in progress."""
    latest = _get_latest_attempt(step)
    if latest is None:
        return ""
    has_provider_error = bool(step.cause)
    if has_provider_error:  # the step's message already describes the attempts
        return ""
    if latest.number > 1:
        # Numbering restarts for an undo, and for each resource (`part`) that the step changes.
        apply_attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
        resource_attempts = [attempt for attempt in apply_attempts if attempt.part == latest.part]
        attempts_by_number = {attempt.number: attempt for attempt in resource_attempts}
        first_attempt = attempts_by_number[1]
        result = "partially completed" if first_attempt.is_partial else first_attempt.get_state_display().lower()
        return f"Attempt {latest.number} (first attempt: {result})"
    if step.state in STEP_IN_PROGRESS_STATES:
        return f"Attempt 1 of {step.max_attempts}, {latest.get_state_display().lower()}"
    return ""


def _parse_reading(mark: str, text: str) -> dict[str, str]:
    """Split a stored verification line into what was checked and what was found, which the page styles differently.

    `mark` is the line's status, such as "done", "running" or "failed".
    """
    if " → " in text:  # "<host> → <version>"
        subject, _, version = text.partition(" → ")
        description = f"serving {version}" if mark == "done" else f"still {version}"
    elif text.startswith("http"):  # "<URL> <description>"
        subject, _, description = text.partition(" ")
    else:
        subject = text
        description = ""
    status_icon = READING_MARKS.get(mark, mark)
    return {"state": status_icon, "fact": subject, "text": description}


def _build_timeout_fields(step: Step) -> dict[str, object]:
    """Return when a step in progress times out, and the clause that the template shows after that time."""
    since = step.applied_at or step.started_at
    if since is None or not step.timeout_seconds:
        return {}
    consequence = "and then fails." if step.kind == StepKind.CHECK else "and then requires a decision."
    return {"gives_up": consequence, "gives_up_at": since + timedelta(seconds=step.timeout_seconds)}


def _build_long_call_fields(step: Step, spec: StepSpec) -> dict[str, object]:
    """Return the step row's template fields for an in-flight provider call that has its own timeout, or {}.

    The template shows "Running for <time from since> (limit: <most>). Times out at <gives_up_at> <gives_up>".
    """
    in_flight = next((attempt for attempt in step.attempts.all() if attempt.state == AttemptState.IN_FLIGHT), None)
    timeout_seconds = spec.get("call_seconds")
    if in_flight is None or not timeout_seconds:
        return {}
    started_at = in_flight.intended_at
    deadline = in_flight.send_before
    fields: dict[str, object] = {
        "since": started_at,
        "most": timeout_seconds,
        "gives_up": "and is then aborted. An operator must review the step before any retry.",
        "gives_up_at": deadline,
    }
    if cancel_notice := PlannedStep(spec).action.when_cancelled:
        fields["ends"] = True  # cancelling the run stops this call
        fields["runs_on"] = cancel_notice
    return fields


def _build_provider_link(rollback: Rollback, spec: StepSpec) -> dict[str, str]:
    """Return a link to the provider's page for the resource that the step changes, if it has one."""
    if spec["kind"] != StepKind.ACTION:
        return {}
    planned_step = PlannedStep(spec)
    try:
        access = planned_step.get_read_access(rollback)
    except ObjectDoesNotExist, DecryptionError, EncryptionKeysError:
        return {}  # the run already reports the connection problem
    # A step can change several resources ("parts"), such as feature flags. Link to the first.
    first_part = planned_step.parts[0] if planned_step.parts else ""
    url = planned_step.provider.link(access, planned_step.build_call(first_part))
    return {"url": url, "link": f"Open in {planned_step.provider.name}"} if url.startswith("https://") else {}


def load_logs(
    rollback: Rollback, positions: Sequence[int], limit: int = MAX_LOG_LINES
) -> dict[int, list[dict[str, object]]]:
    """Return the latest log lines of the steps at `positions`, oldest first. At most one query."""
    if not positions:
        return defaultdict(list)
    recency_rank = Window(RowNumber(), partition_by=[F("position")], order_by=F("number").desc())
    lines = LogLine.objects.filter(rollback=rollback, position__in=positions)
    lines = lines.annotate(age=recency_rank).filter(age__lte=limit)
    logs: dict[int, list[dict[str, object]]] = defaultdict(list)
    for line in lines.order_by("number"):
        direction = DIRECTIONS.get(line.direction, "")
        text = line.text
        if line.direction and not direction:  # a marker that the template does not know, such as "✕", stays in the text
            text = f"{line.direction} {line.text}"
        logs[line.position].append({"number": line.number, "at": line.at, "direction": direction, "text": text})
    return logs
