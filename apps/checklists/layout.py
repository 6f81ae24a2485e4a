"""Arranges follow-ups for display: in sections by due time, with long checklists and finished work collapsed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from uuid import UUID

from apps.checklists.commitments import ItemFollowUp
from apps.incidents.follow_ups import FollowUp

MAX_EXPANDED_ROWS = 7
MIN_COLLAPSED_ITEMS = 3
NO_DEADLINE = datetime.max.replace(tzinfo=UTC)
# A completed row keeps its place for this long, so that the next row does not move under the user's finger.
KEEP_IN_PLACE = timedelta(minutes=10)


@dataclass
class Group:
    """One row, or several items of a checklist that are collapsed under its title."""

    source: str
    follow_ups: list[FollowUp] = field(default_factory=list)

    @property
    def completed_count(self) -> int:
        return sum(follow_up.completed_at is not None for follow_up in self.follow_ups)

    @property
    def open_count(self) -> int:
        return len(self.follow_ups) - self.completed_count

    @property
    def next_due_at(self) -> datetime | None:
        return next((follow_up.due_at for follow_up in self.follow_ups if not follow_up.completed_at), None)


@dataclass
class Layout:
    sections: dict[str, list[Group]] = field(default_factory=dict)  # by heading
    done: list[Group] = field(default_factory=list)


def build_layout(
    follow_ups: Sequence[FollowUp], run_labels: Mapping[UUID, str], now: datetime, *, collapse: bool = True
) -> Layout:
    """Arrange the follow-ups. If there are several runs, `run_labels` tells their checklists apart."""
    collapse = collapse and len(follow_ups) > MAX_EXPANDED_ROWS
    candidates: dict[tuple[str, UUID], Group] = {}
    for follow_up in sorted(follow_ups, key=_get_order):
        source, group_id = "", follow_up.pk
        if isinstance(follow_up, ItemFollowUp):
            checklist = follow_up.item.checklist
            source = checklist.title
            if len(run_labels) > 1 and checklist.rollback_id and checklist.rollback_id in run_labels:
                source += f" · {run_labels[checklist.rollback_id]}"
            if collapse and checklist.rollback_id and not follow_up.action:
                group_id = checklist.pk
        candidates.setdefault((_get_heading(follow_up, now), group_id), Group(source)).follow_ups.append(follow_up)

    groups = []
    for candidate in candidates.values():
        groups += [candidate] if len(candidate.follow_ups) >= MIN_COLLAPSED_ITEMS else _split(candidate)
    layout = Layout()
    for group in sorted(groups, key=lambda group: _get_order(group.follow_ups[0])):
        if all(_is_settled(follow_up, now) for follow_up in group.follow_ups):
            layout.done += _split(group)
        else:
            layout.sections.setdefault(_get_heading(group.follow_ups[0], now), []).append(group)
    return layout


def _split(group: Group) -> list[Group]:
    return [Group(group.source, [follow_up]) for follow_up in group.follow_ups]


def _get_order(follow_up: FollowUp) -> tuple[datetime, int, UUID, int]:
    due_at = follow_up.due_at or NO_DEADLINE
    if isinstance(follow_up, ItemFollowUp):
        item = follow_up.item
        return due_at, item.checklist.position, item.checklist_id, item.position
    return due_at, 0, UUID(int=0), 0


def _get_heading(follow_up: FollowUp, now: datetime) -> str:
    if follow_up.due_at is None:
        return "No deadline"
    if follow_up.due_at < now:
        return "Overdue"
    return "Within the hour" if follow_up.due_at <= now + timedelta(hours=1) else "Later"


def _is_settled(follow_up: FollowUp, now: datetime) -> bool:
    if follow_up.completed_at is None:
        return False
    was_checked_off = isinstance(follow_up, ItemFollowUp) and not follow_up.item.is_closed_externally
    return not was_checked_off or now - follow_up.completed_at > KEEP_IN_PLACE
