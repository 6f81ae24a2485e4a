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

    An event's subject may be a run in a rollback group (`runs_by_id`) or a request in a joint approval (`joint_ids`).
    """
    batches: list[list[Event]] = []
    open_batch_by_key: dict[Hashable, list[Event]] = {}
    for event in events:
        run = runs_by_id.get(event.subject_id)
        parent_id = run.group_id if run else joint_ids.get(event.subject_id)
        if parent_id and event.kind in OMITTED_KINDS:  # shown by the parent's own event, or on the run's page
            continue
        key = _get_fold_key(event, run, parent_id)
        batch = open_batch_by_key.get(key) if key else None  # an event without a key is never combined
        # A second event about the same subject is a recurrence, so it starts a new batch.
        if batch is None or any(other.subject_id == event.subject_id for other in batch):
            batch = []
            batches.append(batch)
            open_batch_by_key[key] = batch
        batch.append(event)
    return batches


def fold_member_events(latest_events: Iterable[Event], members: Sequence[GroupMember]) -> list[Event]:
    """Collapse similar timeline events from a multi-environment rollback into one event each, latest first.

    `members` are its per-environment runs, with `environment` loaded. Returns unsaved copies and runs one query.
    """
    runs_by_id = {str(member.pk): member for member in members}
    # A joint approval decides the approval requests of several runs together.
    joint_requests = ApprovalRequest.objects.filter(
        incident__in={member.incident_id for member in members}, joint__isnull=False
    )
    joint_ids = {}
    joint_titles = {}
    for request_id, joint_id, joint_title in joint_requests.values_list("pk", "joint_id", "joint__title"):
        joint_ids[str(request_id)] = joint_id
        joint_titles[str(request_id)] = joint_title

    summaries = []
    for similar_events in _batch_similar_events(_drop_repeated_alerts(latest_events), runs_by_id, joint_ids):
        subject_id = similar_events[0].subject_id
        summaries.append(_summarise(similar_events, runs_by_id.get(subject_id), joint_titles.get(subject_id, "")))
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


def _get_fold_key(event: Event, run: GroupMember | None, decision_id: UUID | None) -> Hashable:
    """Return a key that is equal for events which can be shown as one, or None if the event is always listed.

    `decision_id` is the rollback group or joint approval request that the event's subject belongs to, if any.
    """
    details = FoldDetails.parse(event.details)
    if run and event.kind not in FOLDED_RUN_KINDS:
        return None
    if run:
        # Runs are combined only within one stage of the group, and only if their event details match.
        return (decision_id, run.group_stage, event.kind, (details.stage, details.loss))
    if decision_id or event.kind in FOLDED_SIDE_EFFECT_KINDS:
        return (decision_id, event.kind, event.actor_id, details.service, details.version)
    return None


def _describe_extent(event: Event, count: int, run: GroupMember | None, *, has_title: bool) -> str:
    """Return where `count` similar events happened, such as "shop eu", "and 2 more" or "3 environments", or ""."""
    is_named_by_title = run is not None and has_title  # the title in a run's event identifies that run
    if count == 1:
        if run is None or is_named_by_title:
            return ""
        return str(run.environment)
    text_is_about_one_environment = is_named_by_title or event.kind in FOLDED_SIDE_EFFECT_KINDS
    return f"and {count - 1} more" if text_is_about_one_environment else f"{count} environments"


def _summarise(fold: Sequence[Event], run: GroupMember | None, joint_title: str) -> Event:
    """Return one event to represent the similar events in `fold`, with a suffix such as "(3 environments)".

    `run` is the rollback that the first event is about, if any. `joint_title` is the shared title of approval requests
    that are decided together.
    """
    event = copy(fold[0])
    title = FoldDetails.parse(event.details).title
    if joint_title and title:
        event.text = event.text.replace(title, joint_title)

    suffix = _describe_extent(event, len(fold), run, has_title=title is not None)
    if suffix:
        sentence = event.text.rstrip(". ")
        event.text = f"{sentence} ({suffix})"
    return event
