"""Condenses the events of a coordinated rollback's members, so that a timeline shows it as one rollback."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from typing import Protocol
from uuid import UUID

from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment
from apps.timeline.event_kinds import EventDetails
from apps.timeline.models import Event

MAX_EVENTS_READ = 600  # enough to fill a timeline after folding

# The group records its own event for the first kinds. The step kinds remain on the member's page.
OMITTED_KINDS = frozenset(
    {
        *("rollback.proposed", "rollback.planned_again", "rollback.approved", "rollback.queued", "rollback.rejected"),
        *("rollback.expired", "rollback.pause_asked", "rollback.paused", "rollback.resumed", "rollback.cancelled"),
        *("rollback.cancellation_asked", "question.voided", "question.expired"),
        *("rollback.attempt_ended", "rollback.step_seen", "rollback.step_succeeded", "rollback.step_already_so"),
        *("rollback.holding_begun", "rollback.rows_counted", "rollback.step_failed"),
    }
)
# Of the remaining events of a run, only these are folded, within a stage. Operators' decisions are all listed.
FOLDED_RUN_KINDS = frozenset(
    {
        *("rollback.succeeded", "rollback.failed", "rollback.person_needed", "rollback.held_by_freeze"),
        *("rollback.proof_passed", "rollback.loss_accepted", "rollback.risk_accepted"),
    }
)
FOLDED_SIDE_EFFECT_KINDS = frozenset(
    {"deployment.went_live", "environment.pinned", "environment.held", "incident.environment_added", "checklist.opened"}
)


class GroupMember(Protocol):
    """A run that belongs to a group. The model is in a higher layer."""

    pk: UUID
    incident_id: UUID
    group_id: UUID | None
    group_stage: int

    @property
    def environment(self) -> Environment: ...


@dataclass(frozen=True)
class FoldDetails(EventDetails):
    """The details that tell similar events of several members apart. Each kind has only some of them."""

    title: str | None = None
    stage: int | None = None
    loss: str | None = None
    service: str | None = None
    version: str | None = None


def _batch_similar_events(
    events: Iterable[Event], runs_by_id: Mapping[str, GroupMember], joint_ids: Mapping[str, UUID | None]
) -> list[list[Event]]:
    """Split the events into batches that can each be shown as one timeline entry.

    An event's `subject_id` is the object that it is about: a run (in `runs_by_id`), an approval request (in
    `joint_ids`) or something else. Its parent is the multi-environment rollback or approval that it belongs to.
    """
    batches: list[list[Event]] = []
    latest_batch_by_key: dict[Hashable, list[Event]] = {}
    for event in events:
        run = runs_by_id.get(event.subject_id)
        parent_id = run.group_id if run else joint_ids.get(event.subject_id)
        if parent_id and event.kind in OMITTED_KINDS:  # shown by the parent's own event, or on the run's page
            continue
        key = _get_fold_key(event, run, parent_id)
        batch = latest_batch_by_key.get(key) if key else None  # an event without a key is never combined
        # A second event about the same subject is a recurrence, so it starts a new batch.
        if batch is None or any(other.subject_id == event.subject_id for other in batch):
            batch = []
            batches.append(batch)
            latest_batch_by_key[key] = batch
        batch.append(event)
    return batches


def fold_member_events(latest_events: Iterable[Event], members: Sequence[GroupMember]) -> list[Event]:
    """Collapse similar timeline events from a multi-environment rollback into one event each, latest first.

    `members` are its runs, one per environment, with `environment` loaded. Returns unsaved copies and runs one query.
    """
    runs_by_id = {str(member.pk): member for member in members}
    # Each run has its own approval request. Requests that are decided together point to one `joint` approval.
    joint_requests = ApprovalRequest.objects.filter(
        incident__in={member.incident_id for member in members}, joint__isnull=False
    )
    joint_id_by_request = {}
    joint_title_by_request = {}
    for request_id, joint_id, joint_title in joint_requests.values_list("pk", "joint_id", "joint__title"):
        joint_id_by_request[str(request_id)] = joint_id
        joint_title_by_request[str(request_id)] = joint_title

    summaries = []
    events = _drop_repeated_alerts(latest_events)
    for similar_events in _batch_similar_events(events, runs_by_id, joint_id_by_request):
        subject_id = similar_events[0].subject_id
        run = runs_by_id.get(subject_id)
        summaries.append(_summarise(similar_events, run, joint_title_by_request.get(subject_id, "")))
    return summaries


def _drop_repeated_alerts(latest_events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, latest first, dropping all but the latest of consecutive "operator needed" events.

    A rollback group records that event each time one of its runs stops, and the latest one names all stopped runs.
    """
    last_kind_by_subject: dict[str, str] = {}
    for event in latest_events:
        is_operator_request = event.kind == "rollback_group.operator_needed"
        is_superseded = is_operator_request and last_kind_by_subject.get(event.subject_id) == event.kind
        if not is_superseded:
            yield event
        last_kind_by_subject[event.subject_id] = event.kind


def _get_fold_key(event: Event, run: GroupMember | None, parent_id: UUID | None) -> Hashable:
    """Return a key that is equal for events which can be shown as one, or None if the event is always listed.

    `run` is the rollback that the event is about, if any. `parent_id` identifies the multi-environment rollback or
    approval that the event is part of, if any.
    """
    details = FoldDetails.parse(event.details)
    if run and event.kind not in FOLDED_RUN_KINDS:
        return None
    if run:
        # Environments are rolled back in stages (`group_stage`). Events from different stages are kept apart.
        return (parent_id, run.group_stage, event.kind, (details.stage, details.loss))
    if parent_id or event.kind in FOLDED_SIDE_EFFECT_KINDS:
        return (parent_id, event.kind, event.actor_id, details.service, details.version)
    return None


def _describe_extent(event: Event, count: int, run: GroupMember | None, *, has_title: bool) -> str:
    """Return a suffix that says where `count` similar events happened, or "" if none is needed.

    `event` is the one that is displayed. If its text is about one environment, the others are "and 2 more". Otherwise
    the suffix is "3 environments", or the environment's name for a single event.
    """
    text_names_run = run is not None and has_title  # the text quotes the run's title
    if count == 1:
        if run is None or text_names_run:
            return ""
        return str(run.environment)
    is_about_one_environment = text_names_run or event.kind in FOLDED_SIDE_EFFECT_KINDS
    return f"and {count - 1} more" if is_about_one_environment else f"{count} environments"


def _summarise(similar_events: Sequence[Event], run: GroupMember | None, joint_title: str) -> Event:
    """Return a copy of the first event that represents them all, with a suffix such as "(3 environments)".

    `run` is the rollback that the event is about, if any. If it is about one of several approval requests that are
    decided together, their shared `joint_title` replaces that request's own title.
    """
    event = copy(similar_events[0])
    own_title = FoldDetails.parse(event.details).title
    if joint_title and own_title:
        event.text = event.text.replace(own_title, joint_title)

    suffix = _describe_extent(event, len(similar_events), run, has_title=own_title is not None)
    if suffix:
        sentence = event.text.rstrip(". ")
        event.text = f"{sentence} ({suffix})"
    return event
