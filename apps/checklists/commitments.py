"""Items with a due time are promises that somebody has to keep."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from apps.accounts.scopes import place_of
from apps.checklists.events import CLOSED_OUTSIDE
from apps.checklists.models import Item
from apps.incidents.commitments import Pledge
from apps.incidents.models import Incident
from apps.incidents.next_step import Promise
from apps.timeline.models import Event

SHOWN = 10


def open_items(organisation_id: UUID) -> list[Promise]:
    """Return the open items that are due, the earliest first."""
    rows = Item.objects.filter(organisation_id=organisation_id, state="open", due_at__isnull=False)
    return [
        Promise(item.text, item.due_at, _for_whom(item), _address(item), place_of(item.checklist.incident))
        for item in rows.select_related("checklist__incident", "owner").order_by("due_at")[:SHOWN]
        if item.due_at
    ]


def pledges(incident: Incident) -> Iterable[Pledge]:
    """Yield the items of an incident's lists that have a due time, with the tick that kept each."""
    rows = Item.objects.filter(checklist__incident=incident, due_at__isnull=False)
    items = list(rows.select_related("checklist__incident", "owner").prefetch_related("ticks__person"))
    told = _told_outside([item for item in items if item.closed_outside])
    for item in items:
        kept_at, proof = None, ""
        if event := told.get(str(item.pk)):
            kept_at, proof = event.occurred_at, event.details.get("url") or event.text
        elif (tick := item.newest) and item.state != "open":
            kept_at, proof = tick.at, tick.evidence or tick.note or f"Ticked by {tick.person.name}"
        yield Pledge(item.text, item.whose, item.due_at, kept_at, proof, _address(item))


def _told_outside(items: list[Item]) -> dict[str, Event]:
    """Return what closed each of these items, by the item's id: the newest word of a tracker. Without any no query."""
    if not items:
        return {}
    subjects = {"subject_kind": "item", "subject_id__in": [str(item.pk) for item in items]}
    rows = Event.objects.filter(organisation_id=items[0].organisation_id, kind=CLOSED_OUTSIDE.name, **subjects)
    return {event.subject_id: event for event in rows.order_by("occurred_at")}


def _address(item: Item) -> str:
    return f"{item.checklist.incident.get_absolute_url()}#item-{item.pk}"


def _for_whom(item: Item) -> str:
    return f"{item.whose} · {item.checklist.incident.reference}" if item.whose else item.checklist.incident.reference
