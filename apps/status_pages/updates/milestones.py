"""Milestones of an incident's stakeholder timeline, derived from its audit events.

Only an event's `EVENT_FIELDS` are read. Its text and other details, which contain step names, provider errors and
reasons, never reach a stakeholder. A coordinated rollback appears as one rollback.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db.models import Q

from apps.accounts.permissions import filter_by_visibility
from apps.deployments.models import non_production_filter
from apps.incidents import events as incident_events
from apps.incidents.duplicates import get_with_duplicates
from apps.incidents.impact import copy_for_viewer
from apps.incidents.models import Incident
from apps.rollbacks import events as run_events
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress import get_duration
from apps.rollbacks.states import RollbackState
from apps.status_pages import status_labels
from apps.status_pages.updates.run_status import get_noun, with_plans
from apps.timeline.models import Event

INCIDENT_MILESTONES = {
    incident_events.DECLARED.name: "declared",
    incident_events.MONITORING_STARTED.name: "monitoring",
    incident_events.INVESTIGATION_RESUMED.name: "investigating",
    incident_events.RESOLVED_WHILE_UNHEALTHY.name: "resolved_while_failing",
    incident_events.RESOLVED_WHILE_FIRING.name: "resolved_while_failing",
    incident_events.RESOLVED.name: "resolved",
    incident_events.REOPENED.name: "reopened",
}
RUN_MILESTONES = {
    run_events.APPROVED.name: "approved",
    run_events.RUN_STARTED.name: "started",
    run_events.QUEUED.name: "delayed",
    run_events.NEEDS_OPERATOR.name: "delayed",
    run_events.PAUSED.name: "delayed",
    run_events.BLOCKED_BY_FREEZE.name: "delayed",
    run_events.BLOCKED_BY_SHARED_FREEZE.name: "delayed",
    run_events.RESUMED.name: "resumed",
    run_events.STEP_STARTED.name: "resumed",
    run_events.STEP_APPROVAL_REQUESTED.name: "resumed",
    run_events.ATTEMPT_INTENDED.name: "resumed",
    run_events.COMPENSATING.name: "undoing",
    run_events.FAILED.name: "failed",
    run_events.CANCEL_REQUESTED.name: "cancelled",
    run_events.CANCELLED.name: "cancelled",
    run_events.SUPERSEDED.name: "superseded",
    run_events.SUCCEEDED.name: "finished",
    run_events.STAGE_FAILED.name: "checks_failed",
}
GROUP_MILESTONES = {
    run_events.GROUP_APPROVED.name: "approved",
    run_events.GROUP_STAGE_STARTED.name: "started",
    run_events.GROUP_STATE_CHANGED.name: "",  # depends on the new state
    run_events.GROUP_NEEDS_OPERATOR.name: "delayed",
    run_events.GROUP_FAILED.name: "failed",
    run_events.GROUP_CANCELLED.name: "cancelled",
    run_events.GROUP_SUPERSEDED.name: "superseded",
    run_events.GROUP_SUCCEEDED.name: "finished",
}
GROUP_STATE_MILESTONES = {RollbackState.PAUSED.value: "delayed", RollbackState.RUNNING.value: "resumed"}
FREEZE_EVENT_KINDS = frozenset({run_events.BLOCKED_BY_FREEZE.name, run_events.BLOCKED_BY_SHARED_FREEZE.name})
DETAIL_KEYS = ("state", "stage", "stages", "is_planned")
EVENT_FIELDS = ("kind", "subject_id", "occurred_at", *(f"details__{key}" for key in DETAIL_KEYS))
RESOLUTIONS = ("resolved", "resolved_while_failing")
SETBACKS = frozenset({"delayed", "undoing", "failed", "cancelled", "checks_failed"})


class EventRow(NamedTuple):
    """The `EVENT_FIELDS` of an audit event."""

    kind: str
    subject_id: str
    occurred_at: datetime
    state: str | None
    stage: int | None
    stages: int | None
    is_planned: bool | None  # the run waits at a manual step of its plan


@dataclass(frozen=True)
class Milestone:
    """An automatic timeline entry. `name` is a key of `status_labels.MILESTONES`."""

    number: int  # position among the incident's milestones
    name: str
    created_at: datetime
    run_noun: str = status_labels.ROLLBACK.noun
    stage: int | None = None
    stages: int | None = None
    run_id: str = ""  # of the run or coordinated rollback; empty for a milestone of the incident itself
    duration: timedelta | None = None  # of a finished run

    @property
    def label(self) -> str:
        template, _ = status_labels.MILESTONES[self.name]
        return template.format(run=self.run_noun).capitalize()

    @property
    def text(self) -> str:
        _, template = status_labels.MILESTONES[self.name]
        return template.format(run=self.run_noun, stage=self.stage, stages=self.stages)


def list_runs(incident: Incident, *, include_duplicates: bool = False) -> list[Rollback]:
    """Return the runs that the reader can see. Non-production runs say nothing about a production incident.

    `include_duplicates` adds the runs of duplicates that have the same environment, and so the same readers.
    """
    condition = Q(incident=incident)
    if include_duplicates:
        condition = Q(incident__in=get_with_duplicates(incident.pk).filter(environment=incident.environment_id))
    if incident.environment.is_production:
        condition &= ~non_production_filter("environment__")
    runs = Rollback.objects.filter(condition).select_related("group")
    return list(with_plans(filter_by_visibility(runs, incident.viewer_visibility)))


def list_milestones(
    incident: Incident, runs: Sequence[Rollback] | None = None, *, include_runs: bool = True
) -> list[Milestone]:
    """Return the automatic entries of the incident's status timeline, derived from audit events, oldest first.

    These are the incident's state changes and, with `include_runs`, the progress of `runs`, by default its own.
    """
    runs = list_runs(incident) if runs is None else runs
    incident_filter = Q(incident__in={incident.pk, *(run.incident_id for run in runs)})
    kind_filter = Q(incident=incident, kind__in=INCIDENT_MILESTONES)  # never the state changes of a duplicate
    if include_runs:
        subject_ids = {str(pk) for run in runs for pk in (run.pk, run.group_id) if pk}
        kind_filter |= Q(kind__in=RUN_MILESTONES | GROUP_MILESTONES, subject_id__in=subject_ids)
    events = Event.objects.filter(incident_filter, kind_filter).order_by("id")

    runs_by_subject = defaultdict(list)
    for run in runs:
        runs_by_subject[str(run.group_id or run.pk)].append(run)
    nouns = {subject_id: get_noun(members) for subject_id, members in runs_by_subject.items()}
    group_id_by_run = {str(run.pk): str(run.group_id) for run in runs if run.group_id}
    event_rows = (EventRow(*values) for values in events.values_list(*EVENT_FIELDS))

    # An event's subject is the incident, a rollback run, or a group of runs that are coordinated in stages.
    names_by_subject: dict[str, list[str]] = defaultdict(list)
    milestones: list[Milestone] = []
    for name, subject_id, event in _name_events(event_rows, group_id_by_run):
        earlier_names = names_by_subject[subject_id]
        if not _should_announce(name, event.kind, earlier_names):
            continue
        earlier_names.append(name)
        milestone = Milestone(len(milestones) + 1, name, event.occurred_at)
        if subject_id in nouns:
            milestone = replace(milestone, run_noun=nouns[subject_id], run_id=subject_id)
            if name == "finished":
                milestone = replace(milestone, duration=get_duration(runs_by_subject[subject_id][0].group_or_self))
        if event.stages:  # only a group's events have a stage count
            milestone = replace(milestone, stage=event.stage, stages=event.stages)
        milestones.append(milestone)

    if incident.resolved_at and incident.resolved_at < incident.declared_at:  # the incident was recorded in retrospect
        return _backdate(milestones, incident.started_at, incident.resolved_at)
    return milestones


def list_merged_milestones(duplicate: Incident, survivor: Incident, *, include_runs: bool) -> list[Milestone]:
    """Return the milestones of an incident (`duplicate`) that was merged into another (`survivor`).

    They are its own except for any resolution, then the merge itself, then the survivor's from that time on.
    """
    assert duplicate.merged_at is not None
    own = list_milestones(duplicate, include_runs=include_runs)
    inherited = list_milestones(copy_for_viewer(survivor, duplicate.viewer_visibility), include_runs=include_runs)
    milestones = [milestone for milestone in own if milestone.name not in RESOLUTIONS]
    milestones.append(Milestone(number=0, name="merged", created_at=duplicate.merged_at))
    milestones += [milestone for milestone in inherited if milestone.created_at >= duplicate.merged_at]
    return [replace(milestone, number=number) for number, milestone in enumerate(milestones, start=1)]


def _name_events(events: Iterable[EventRow], group_ids: Mapping[str, str]) -> Iterator[tuple[str, str, EventRow]]:
    """Translate audit events into status timeline milestones, yielding (milestone name, subject ID, event).

    A rollback of several environments is a group of runs, and is reported as one. `group_ids` maps its runs to it.
    """
    frozen_group_ids = set()  # groups that are currently reported as delayed by a deployment freeze
    is_planned_by_run: dict[str, bool] = {}  # for each stopped run of a group, whether it waits at a manual step
    for event in events:
        group_id = group_ids.get(event.subject_id)
        if group_id and RUN_MILESTONES.get(event.kind) in SETBACKS:
            is_planned_by_run[event.subject_id] = bool(event.is_planned)
        elif group_id:
            is_planned_by_run.pop(event.subject_id, None)

        if event.kind in GROUP_MILESTONES:
            frozen_group_ids.discard(event.subject_id)  # the group's new state supersedes the delay
            stops = {planned for run_id, planned in is_planned_by_run.items() if group_ids[run_id] == event.subject_id}
            if event.kind == run_events.GROUP_NEEDS_OPERATOR.name and stops == {True}:
                yield "resumed", event.subject_id, event
            elif name := _name_group_event(event):
                yield name, event.subject_id, event
        elif group_id is None:  # an event of the incident or of a standalone run
            name = INCIDENT_MILESTONES.get(event.kind) or RUN_MILESTONES[event.kind]
            yield "resumed" if event.is_planned else name, event.subject_id, event
        # The rest are events of a run in a group. Keep only those for which the group records no equivalent.
        elif event.kind in FREEZE_EVENT_KINDS:
            frozen_group_ids.add(group_id)
            yield "delayed", group_id, event
        elif event.kind == run_events.ATTEMPT_INTENDED.name and group_id in frozen_group_ids:
            # The run is calling its provider again, so the freeze no longer blocks it.
            frozen_group_ids.remove(group_id)
            yield "resumed", group_id, event
        elif event.kind == run_events.STAGE_FAILED.name:
            yield "checks_failed", group_id, event


def _name_group_event(event: EventRow) -> str:
    """Return the milestone name for an event of a coordinated rollback, or "" if it is not a milestone."""
    if event.kind == run_events.GROUP_STAGE_STARTED.name and event.stage != 1:
        return "next_stage"
    if event.kind == run_events.GROUP_STATE_CHANGED.name:
        return GROUP_STATE_MILESTONES.get(event.state or "", "")
    return GROUP_MILESTONES[event.kind]


def _backdate(milestones: list[Milestone], started_at: datetime, resolved_at: datetime) -> list[Milestone]:
    """For an incident that was entered after it ended, show when it happened rather than when it was entered."""
    times = {"declared": started_at, **dict.fromkeys(RESOLUTIONS, resolved_at)}
    return [replace(milestone, created_at=times.get(milestone.name, milestone.created_at)) for milestone in milestones]


def _should_announce(name: str, event_kind: str, earlier_names: list[str]) -> bool:
    """Return whether the milestone `name` tells readers of the status timeline something new.

    `earlier_names` are the milestones already shown for the same rollback or incident, oldest first.
    """
    previous_name = earlier_names[-1] if earlier_names else None
    is_repeat = name == previous_name
    was_announced = bool(earlier_names)
    has_started = "started" in earlier_names
    if name == "resumed":
        # Every step start maps to "resumed". Show it only after a delay, and not while the run is undoing its steps.
        is_running_forward = has_started and "undoing" not in earlier_names
        return previous_name == "delayed" and is_running_forward
    if event_kind == run_events.CANCEL_REQUESTED.name:
        # A run that has not started may record no further event, so show it as cancelled now.
        is_waiting_to_start = was_announced and not has_started
        return is_waiting_to_start and not is_repeat
    if event_kind == run_events.GROUP_CANCELLED.name:
        return was_announced  # do not report cancelling a rollback that readers never heard of
    if name == "resolved":
        return previous_name != "resolved_while_failing"  # that milestone already announced the resolution
    if name in ("monitoring", "next_stage"):  # each occurrence is a new monitoring period or stage
        return True
    return not is_repeat
