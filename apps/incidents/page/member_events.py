"""Condenses the events of a coordinated rollback's members, so that a timeline shows it as one rollback."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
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

    folds: list[list[Event]] = []  # a fold is a list of similar events that are shown as one
    latest_fold_by_key: dict[Hashable, list[Event]] = {}
    for event in _drop_repeated_alerts(latest_events):
        run = runs_by_id.get(event.subject_id)
        # The group or joint approval request that the event's subject belongs to, if any.
        decision_id = run.group_id if run else joint_ids.get(event.subject_id)
        if decision_id and event.kind in OMITTED_KINDS:
            continue
        key = _get_fold_key(event, run, decision_id)
        fold = latest_fold_by_key.get(key) if key else None  # an event without a key is never collapsed
        # A second event about the same subject is a recurrence, so it starts a new fold.
        if fold is None or any(folded.subject_id == event.subject_id for folded in fold):
            fold = []
            folds.append(fold)
            latest_fold_by_key[key] = fold
        fold.append(event)

    summaries = []
    for similar_events in folds:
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


def _summarise(fold: Sequence[Event], run: GroupMember | None, joint_title: str) -> Event:
    """Return one event to represent the similar events in `fold`, with a suffix such as "(3 environments)".

    `run` is the rollback run that the first event is about, if any. If it is about a jointly decided approval request,
    `joint_title` is the shared title, which replaces the request's own in the text.
    """
    event = copy(fold[0])
    title = FoldDetails.parse(event.details).title
    if joint_title and title:
        event.text = event.text.replace(title, joint_title)

    if len(fold) == 1:
        # Name the environment only for a run's event that has no title to identify it.
        if run is None or title is not None:
            return event
        suffix = str(run.environment)
    else:
        # Text that is specific to one run gets "and N more"; text that applies to all gets "N environments".
        has_run_title = run is not None and title is not None
        describes_single_member = has_run_title or event.kind in FOLDED_SIDE_EFFECT_KINDS
        suffix = f"and {len(fold) - 1} more" if describes_single_member else f"{len(fold)} environments"
    sentence = event.text.rstrip(". ")
    event.text = f"{sentence} ({suffix})"
    return event
