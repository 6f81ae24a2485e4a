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
    """Return the events, latest first, with one event for each thing that happened to several members alike.

    `members` are runs that belong to a group, with `environment` loaded. Changed events are unsaved copies. One query.
    """
    runs_by_id = {str(member.pk): member for member in members}
    joint_requests = ApprovalRequest.objects.filter(
        incident__in={member.incident_id for member in members}, joint__isnull=False
    )
    rows = list(joint_requests.values_list("pk", "joint_id", "joint__title"))
    joint_ids = {str(pk): joint_id for pk, joint_id, _ in rows}
    joint_titles = {str(pk): title for pk, _, title in rows}
    folds: list[list[Event]] = []
    open_folds: dict[Hashable, list[Event]] = {}
    for event in _drop_repeated_alerts(latest_events):
        run = runs_by_id.get(event.subject_id)
        decision_id = run.group_id if run else joint_ids.get(event.subject_id)
        if decision_id and event.kind in OMITTED_KINDS:
            continue
        key = _get_fold_key(event, run, decision_id)
        fold = open_folds.get(key) if key else None
        if fold is None or any(folded.subject_id == event.subject_id for folded in fold):  # it happened again
            fold = []
            folds.append(fold)
            open_folds[key] = fold
        fold.append(event)
    return [
        _summarise(fold, runs_by_id.get(fold[0].subject_id), joint_titles.get(fold[0].subject_id, "")) for fold in folds
    ]


def _drop_repeated_alerts(latest_events: Iterable[Event]) -> Iterator[Event]:
    """A group asks for an operator again for each member that stops. Keep the latest request, which names them all."""
    later_kinds: dict[str, str] = {}
    for event in latest_events:
        is_repeated = event.kind == later_kinds.get(event.subject_id)
        if not (is_repeated and event.kind == "rollback_group.operator_needed"):
            yield event
        later_kinds[event.subject_id] = event.kind


def _get_fold_key(event: Event, run: GroupMember | None, decision_id: UUID | None) -> Hashable:
    """Return the key that similar events share, or None if the event is always listed."""
    details = FoldDetails.parse(event.details)
    if run and event.kind not in FOLDED_RUN_KINDS:
        return None
    if run:
        return (decision_id, run.group_stage, event.kind, (details.stage, details.loss))
    if decision_id or event.kind in FOLDED_SIDE_EFFECT_KINDS:
        return (decision_id, event.kind, event.actor_id, details.service, details.version)
    return None


def _summarise(fold: Sequence[Event], run: GroupMember | None, joint_title: str) -> Event:
    """Return the latest event of a fold, with the number of environments or the name of its own."""
    event = copy(fold[0])
    title = FoldDetails.parse(event.details).title
    if joint_title and title:
        event.text = event.text.replace(title, joint_title)
    if len(fold) > 1:
        is_specific = event.kind in FOLDED_SIDE_EFFECT_KINDS or (run and title is not None)
        suffix = f"and {len(fold) - 1} more" if is_specific else f"{len(fold)} environments"
        event.text = f"{event.text.rstrip('. ')} ({suffix})"
    elif run and title is None:
        event.text = f"{event.text.rstrip('. ')} ({run.environment})"
    return event
