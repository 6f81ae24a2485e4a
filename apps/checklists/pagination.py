"""Counts and pages follow-ups in the database, so that only the checklist items of one page are loaded."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from itertools import chain
from typing import NamedTuple
from uuid import UUID

from django.core.paginator import Paginator
from django.db.models import Case, Count, Exists, OuterRef, Q, QuerySet, When, Window
from django.db.models.functions import RowNumber

from apps.checklists.commitments import ItemFollowUp, get_incident_items, iter_commitments, iter_item_follow_ups
from apps.checklists.layout import KEEP_IN_PLACE, NO_DEADLINE, Layout, build_layout
from apps.checklists.models import Item, ItemCompletion
from apps.checklists.states import OPEN
from apps.core.list_pages import ANCHOR_PARAM, ListPage
from apps.incidents.follow_ups import FollowUp, list_follow_ups
from apps.incidents.models import Incident

MAX_PAGE_ROWS = 60
PAGE_PARAM = "item_page"
ITEM_ORDER = ("is_settled", "due_at", "checklist__position", "checklist_id", "position")


class FollowUpKey(NamedTuple):
    pk: UUID
    is_completed: bool
    due_at: datetime | None


@dataclass(frozen=True)
class FollowUpPage:
    number: int
    listing: ListPage
    layout: Layout

    @property
    def is_partial(self) -> bool:
        return bool(self.listing.previous_url or self.listing.next_url)


@dataclass(frozen=True)
class FollowUpList:
    """Checklist items, and the `others` that are not items. Pages have the open ones first, and finished work last."""

    incident: Incident
    items: QuerySet[Item]
    others: Sequence[FollowUp] = ()

    @classmethod
    def from_incident(cls, incident: Incident) -> FollowUpList:
        return cls(incident, get_incident_items(incident), list_follow_ups(incident, skip=iter_commitments))

    @property
    def total(self) -> int:
        return self._item_counts["total"] + len(self.others)

    @property
    def open_count(self) -> int:
        return self._item_counts["open"] + len(self._open_others)

    @cached_property
    def _item_counts(self) -> dict[str, int]:
        return self.items.aggregate(total=Count("pk"), open=Count("pk", filter=Q(state=OPEN)))

    @property
    def _open_others(self) -> list[FollowUp]:
        return [follow_up for follow_up in self.others if follow_up.completed_at is None]

    def list_keys(self) -> list[FollowUpKey]:
        """Return a key for each follow-up: the open ones first, then by due time."""
        rows = self.items.order_by("checklist__position", "checklist_id", "position").values_list(
            "pk", "state", "due_at"
        )
        keys = [FollowUpKey(other.pk, other.completed_at is not None, other.due_at) for other in self.others]
        keys += [FollowUpKey(pk, state != OPEN, due_at) for pk, state, due_at in rows]
        return sorted(keys, key=lambda key: (key.is_completed, key.due_at or NO_DEADLINE))

    def load(self, ids: Sequence[UUID]) -> list[FollowUp]:
        """Return the follow-ups with these IDs, in that order."""
        items = iter_item_follow_ups(self.items.filter(pk__in=ids), lambda item: self.incident)
        follow_ups = {follow_up.pk: follow_up for follow_up in chain(self.others, items)}
        return [follow_ups[pk] for pk in ids if pk in follow_ups]

    def get_page(
        self,
        params: Mapping[str, object],
        get_url: Callable[[int], str],
        run_labels: Mapping[UUID, str],
        now: datetime,
        *,
        collapse: bool = True,
    ) -> FollowUpPage:
        """Return the page that `params` selects, by its number or with `at`, the ID of an item or checklist."""
        paginator = Paginator(range(self.total), MAX_PAGE_ROWS)
        is_partial = paginator.num_pages > 1
        index = self._find_index(str(params.get(ANCHOR_PARAM, "")), now) if is_partial else None
        page = paginator.get_page(str(params.get(PAGE_PARAM, "")) if index is None else index // MAX_PAGE_ROWS + 1)
        follow_ups = self._load_slice((page.number - 1) * MAX_PAGE_ROWS, page.number * MAX_PAGE_ROWS, now)
        layout = build_layout(follow_ups, run_labels, now, collapse=collapse)
        if is_partial:
            _add_progress(layout, follow_ups)
        listing = ListPage(
            follow_ups,
            plural="follow-ups",
            start_index=page.start_index(),
            match_count=self.total,
            previous_url=get_url(page.number - 1) if page.has_previous() else "",
            next_url=get_url(page.number + 1) if page.has_next() else "",
        )
        return FollowUpPage(page.number, listing, layout)

    def _load_slice(self, start: int, stop: int, now: datetime) -> list[FollowUp]:
        """Return a slice of the open `others`, then the items, then the completed `others`."""
        follow_ups = self._open_others[start:stop]
        start, stop = (max(index - len(self._open_others), 0) for index in (start, stop))
        item_count = self._item_counts["total"]
        if start < min(stop, item_count):
            items = self.items
            if self.total > MAX_PAGE_ROWS:
                items = Item.objects.filter(pk__in=self._order_items(now).values("pk")[start:stop])
            follow_ups += iter_item_follow_ups(items, lambda item: self.incident)
        completed = [follow_up for follow_up in self.others if follow_up.completed_at]
        return follow_ups + completed[max(start - item_count, 0) : max(stop - item_count, 0)]

    def _order_items(self, now: datetime) -> QuerySet[Item]:
        """An item that was just checked off keeps its place, and so its page."""
        is_recent = Exists(ItemCompletion.objects.filter(item=OuterRef("pk"), at__gte=now - KEEP_IN_PLACE))
        is_settled = Case(When(Q(state=OPEN) | is_recent, then=False), default=True)
        return self.items.alias(is_settled=is_settled).order_by(*ITEM_ORDER)

    def _find_index(self, anchor: str, now: datetime) -> int | None:
        """Return the position of an item, or of a checklist's first item, among all follow-ups."""
        try:
            pk = UUID(anchor)
        except ValueError:
            return None
        numbered = self._order_items(now).annotate(number=Window(RowNumber(), order_by=ITEM_ORDER))
        # No row has the number 0. That condition makes Django filter after the rows are numbered.
        matches = numbered.filter(Q(pk=pk) | Q(checklist=pk, position=1) | Q(number=0))
        numbers: list[int] = list(matches.order_by().values_list("number", flat=True))
        return len(self._open_others) + numbers[0] - 1 if numbers else None


def _add_progress(layout: Layout, follow_ups: Sequence[FollowUp]) -> None:
    """Add the progress of each whole checklist to its caption, because the page may have only some of its items."""
    checklist_ids = {follow_up.item.checklist_id for follow_up in follow_ups if isinstance(follow_up, ItemFollowUp)}
    checklists = Item.objects.filter(checklist__in=checklist_ids).values("checklist")
    counts = checklists.annotate(total=Count("pk"), completed=Count("pk", filter=~Q(state=OPEN)))
    labels = {row["checklist"]: f" · {row['completed']} of {row['total']} complete" for row in counts}
    for group in chain(*layout.sections.values(), layout.done):
        if isinstance(first := group.follow_ups[0], ItemFollowUp):
            group.source += labels[first.item.checklist_id]
