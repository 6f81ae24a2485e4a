"""Selects the events shown on the run page: approvals, requests and results. The others are hidden.

The incident timeline, the audit log and the API still include every event.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from django.db.models import Func, Q, TextField
from django.db.models.functions import Cast

from apps.deployments.models import Deployment
from apps.incidents.events import DECLARED, NOTE_ADDED
from apps.incidents.page import build_entry
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.progress.steps import format_with_versions
from apps.rollbacks.states import StepKind
from apps.timeline.models import Event

MAX_ENTRIES = 14
MAX_EVENTS_READ = 120
CONTEXT_KINDS = (
    "incident.declared",
    "incident.noted",
    "incident.resolved",
    "environment.errors_risen",
    "environment.errors_fallen",
    "environment.held",
    "environment.pinned",
    "environment.unpinned",
    "deployment.seen_live",
    "deployment.served_after_run",
    "deployment.went_live",
    "runner.local_rollback_reported",
    "freeze.made",
    "freeze.lifted",
)
APPROVAL_KINDS = (
    "question.approved", "question.rejected", "question.overdue", "question.expired", "question.vote_withdrawn",
    "question.vote_lapsed", "question.rung_reached", "question.requester_confirmed", "debt.owed", "break_glass.used",
    "question.vote_moved",
)  # fmt: skip
HIDDEN_KINDS = (
    events.STEP_STARTED.name,
    events.ATTEMPT_INTENDED.name,
    events.STEP_ACCEPTED.name,
    events.STEP_ALREADY_SATISFIED.name,
    events.STAGE_OBSERVED.name,
    events.REJECTED.name,
    events.EXPIRED.name,
)
INTERIM_KINDS = (events.ATTEMPT_ENDED.name, events.STEP_OBSERVED.name)  # shown until the step ends
STEP_END_KINDS = (
    events.STEP_SUCCEEDED.name,
    events.STEP_FAILED.name,
    events.STEP_CONTINUED.name,
    events.SKIPPED.name,
    events.ADOPTED.name,
    events.MANUAL_STEP_COMPLETED.name,
)
STATE_BY_KIND = {
    events.STEP_SUCCEEDED.name: ("succeeded", "step"),
    events.MANUAL_STEP_COMPLETED.name: ("succeeded", "step"),
    events.ADOPTED.name: ("succeeded", "step"),
    events.STEP_FAILED.name: ("failed", "step"),
    events.STEP_CONTINUED.name: ("failed", "step"),
    events.SKIPPED.name: ("skipped", "step"),
    events.STEP_OBSERVED.name: ("verifying", "step"),
    events.NEEDS_OPERATOR.name: ("needs_operator", "rollback"),
    events.SUCCEEDED.name: ("succeeded", "rollback"),
    events.FAILED.name: ("failed", "rollback"),
    events.STAGE_PASSED.name: ("succeeded", "rollback"),
    events.STAGE_FAILED.name: ("failed", "rollback"),
    events.STAGE_UNKNOWN.name: ("needs_operator", "rollback"),
    events.PAUSED.name: ("paused", "rollback"),
    events.CANCELLED.name: ("cancelled", "rollback"),
    events.SUPERSEDED.name: ("superseded", "rollback"),
}


@dataclass(frozen=True)
class RunTimelineEntry:
    """One timeline entry. The field names match `parts/_timeline_entry.html`."""

    id: str
    at: datetime
    text: str
    icon: str = ""
    state: str = ""
    of: str = ""
    actor: str = ""
    note: str = ""
    has_generated_times: bool = False


def list_run_entries(rollback: Rollback, plan: PlanDocument) -> list[RunTimelineEntry]:
    """Return the run's most recent timeline entries, latest first. One query."""
    step_kinds = {spec["position"]: spec["kind"] for spec in plan["steps"]}
    latest_events = list(_query_events(rollback).order_by("-seq")[:MAX_EVENTS_READ])
    visible_events = _drop_outdated(latest_events)
    entries: list[RunTimelineEntry] = []
    for raw_entry in _iter_entries(visible_events, step_kinds):
        entry = replace(raw_entry, text=format_with_versions(raw_entry.text, rollback))
        newer_entry = entries[-1] if entries else None
        if not _is_duplicate(entry, newer_entry):
            entries.append(entry)
    return entries[:MAX_ENTRIES]


def _is_duplicate(line: RunTimelineEntry, newer: RunTimelineEntry | None) -> bool:
    """Return True if an entry only repeats the one above it, as provider polls do."""
    return newer is not None and (line.actor, line.text, line.note) == (newer.actor, newer.text, newer.note)


def _query_events(rollback: Rollback) -> Any:
    """Return the run's events, its approval events and concurrent events of the service."""
    is_run_event = Q(subject_kind="rollback", subject_id=str(rollback.pk)) & ~Q(kind__in=HIDDEN_KINDS)
    is_approval_event = Q(kind__in=APPROVAL_KINDS, subject_id=str(rollback.approval_request_id))
    is_context_event = Q(kind__in=CONTEXT_KINDS) & _build_context_filter(rollback)
    # Events are ordered by their sequence number (`seq`), which they get only at commit.
    return Event.objects.for_incident(rollback.incident_id).filter(
        is_run_event | is_approval_event | is_context_event, seq__isnull=False
    )


def _build_context_filter(rollback: Rollback) -> Q:
    """Return a filter that excludes events about other environments and their deployments."""
    deployments = Deployment.objects.filter(environment=rollback.environment_id)
    deployment_ids = deployments.values_list(Cast("pk", TextField()))
    # Older events may refer to duplicates that have since been merged into these deployments.
    merged_ids = deployments.values_list(Cast(Func("merged_ids", function="unnest"), TextField()))
    is_own_deployment = Q(subject_id__in=deployment_ids) | Q(subject_id__in=merged_ids)
    no_other_deployment = ~Q(subject_kind="deployment") | is_own_deployment
    no_other_environment = ~Q(subject_kind="environment") | Q(subject_id=str(rollback.environment_id))
    condition = no_other_environment & no_other_deployment

    # A viewer of a run in one of the incident's additional environments may not have access to the incident itself, so
    # hide the events that reveal its title and notes.
    if rollback.environment_id != rollback.incident.environment_id:
        condition &= ~Q(kind__in=(DECLARED.name, NOTE_ADDED.name))
    return condition


def _drop_outdated(latest_events: Iterable[Event]) -> Iterable[Event]:
    """Yield the events, which are latest first, without outdated progress reports."""
    ended_step_positions = set()
    newer_messages = set()
    for event in latest_events:
        step = events.StepDetails.parse(event.details)
        if event.kind in (*STEP_END_KINDS, events.NEEDS_OPERATOR.name):
            ended_step_positions.add(step.position)
        elif event.kind in INTERIM_KINDS:  # a progress report
            is_repeated_later = (step.position, step.message) in newer_messages
            if step.position in ended_step_positions or is_repeated_later:
                continue
            newer_messages.add((step.position, step.message))
        yield event


def _iter_entries(visible_events: Iterable[Event], step_kinds: Mapping[int, str]) -> Iterable[RunTimelineEntry]:
    """Yield an entry per event. Consecutive passed checks are merged into one."""
    passed_checks: list[Event] = []
    for event in visible_events:
        if _is_passed_check(event, step_kinds):
            passed_checks.append(event)
            continue
        yield from _merge_passed_checks(passed_checks)
        passed_checks = []
        yield _build_entry(event)
    yield from _merge_passed_checks(passed_checks)


def _is_passed_check(event: Event, step_kinds: Mapping[int, str]) -> bool:
    if event.kind != events.STEP_SUCCEEDED.name:
        return False
    return step_kinds.get(events.StepDetails.parse(event.details).position or 0) == StepKind.CHECK


def _merge_passed_checks(checks: list[Event]) -> Iterable[RunTimelineEntry]:
    """Yield one entry for the events of consecutive passed checks, which are latest first, or none if empty."""
    if len(checks) < 2:
        yield from map(_build_entry, checks)
        return
    latest = checks[0]
    steps = [events.StepDetails.parse(event.details) for event in reversed(checks)]
    names = ", ".join(step.name for step in steps)
    text = f"Steps {steps[0].position} to {steps[-1].position} completed: {names}."
    yield RunTimelineEntry(str(latest.seq), latest.occurred_at, text, state="succeeded", of="step")


def _build_entry(event: Event) -> RunTimelineEntry:
    base_entry = build_entry(event)
    if event.kind == events.NEEDS_OPERATOR.name:
        details = events.OperatorNeededDetails.parse(event.details)
        if details.is_planned:
            return RunTimelineEntry(base_entry.id, base_entry.at, details.reason, icon="user")
    # The page's summary and the step's own entry already explain a failure.
    text = "Run failed." if event.kind == events.FAILED.name else base_entry.text.strip()
    state, subject_kind = STATE_BY_KIND.get(event.kind, ("", ""))
    return RunTimelineEntry(
        base_entry.id,
        base_entry.at,
        text,
        base_entry.icon,
        state,
        subject_kind,
        base_entry.actor,
        base_entry.note,
        base_entry.has_generated_times,
    )
