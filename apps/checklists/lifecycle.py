"""Checklist lifecycle: create checklists, add items and check them off.

Completions are append-only; the latest one determines the item's state.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.checklists import events
from apps.checklists.models import Checklist, ChecklistKind, Item, ItemCompletion, ItemKind
from apps.checklists.permissions import can_own_task, may_check_off
from apps.checklists.states import DONE, NOT_APPLICABLE, OPEN, UNDONE, apply_result
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import lock_incident
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import SYSTEM, System, record_event
from rollback_portal.text import format_count

MAX_ITEM_LENGTH = 500  # characters of item text
MAX_NOTE_LENGTH = 4000  # characters, for notes and evidence
EVENT_KIND_BY_RESULT = {
    DONE: events.ITEM_DONE,
    NOT_APPLICABLE: events.ITEM_NOT_APPLICABLE,
    UNDONE: events.ITEM_REOPENED,
}


@transaction.atomic
def create_checklist(
    incident: Incident,
    rollback_id: UUID | None,
    title: str,
    items: Sequence[Mapping[str, Any]],
    *,
    by: Person | System,
    key: str = "",
    kind: ChecklistKind = ChecklistKind.GENERAL,
) -> Checklist:
    """Create a checklist for an incident, usually when its rollback ends.

    Each item is `{text, role?, owner?, due_at?, hint?, kind?, reference?}`. A title that a user wrote needs a `key`.
    Idempotent: an existing checklist with this key, or else this title, is returned, so a retry creates no duplicate.
    """
    Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)  # lock against concurrent duplicates
    checklists = Checklist.objects.filter(incident=incident, rollback_id=rollback_id, key=key)
    if existing := (checklists if key else checklists.filter(title=title)).first():
        return existing
    checklist = Checklist.objects.create(
        organisation_id=incident.organisation_id,
        incident=incident,
        rollback_id=rollback_id,
        kind=kind,
        key=key,
        title=title,
        position=incident.checklists.count() + 1,
    )
    Item.objects.bulk_create(
        Item(
            organisation_id=incident.organisation_id,
            checklist=checklist,
            position=position,
            text=item["text"],
            hint=item.get("hint") or "",
            role=item.get("role") or "",
            owner=item.get("owner"),
            due_at=item.get("due_at"),
            kind=item.get("kind", ItemKind.MANUAL),
            reference=item.get("reference", ""),
        )
        for position, item in enumerate(items, start=1)
    )
    count_text = format_count(len(items), "item")
    record_event(events.CHECKLIST_OPENED, checklist, by=by, incident=incident, title=title, count=count_text)
    return checklist


@transaction.atomic
def add_item(
    incident: Incident,
    kind: ChecklistKind,
    *,
    by: Person,
    text: str,
    owner: Person | None = None,
    due_at: datetime | None = None,
) -> Item:
    """Add an item to the incident's checklist of this kind, creating the checklist if needed.

    Raises InvalidInputError. The caller must check the permissions of `by`.
    """
    item = _append_item(incident, kind, text=text, owner=owner, due_at=due_at)
    owner_name = owner.name if owner else ""
    title = item.checklist.title
    record_event(events.ITEM_ADDED, item, by=by, incident=incident, title=title, text=item.text, owner=owner_name)
    return item


@transaction.atomic
def assign_task(incident: Incident, *, by: Person, text: str, owner: Person) -> Item:
    """Give `owner` a task, even after the incident is resolved. An event handler notifies them.

    Raises `ForbiddenError`, `IncidentMergedError`, or `InvalidInputError` if `owner` could not complete it.
    """
    incident = lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    raise_if_merged(incident, by)
    item = _append_item(incident, ChecklistKind.TASKS, text=text, owner=owner, due_at=None)
    record_event(events.TASK_ASSIGNED, item, by=by, incident=incident, text=item.text, owner=owner.name)
    return item


def _append_item(
    incident: Incident, kind: ChecklistKind, *, text: str, owner: Person | None, due_at: datetime | None
) -> Item:
    text = clean_multiline_text(text, "text", limit=MAX_ITEM_LENGTH)
    if owner is not None and not owner.active:
        raise InvalidInputError(
            f"The item was not added because {owner.name} is deactivated. Select an active user.", field="owner"
        )
    if owner is not None and not can_own_task(owner, incident):
        raise InvalidInputError(
            f"{owner.name} cannot work on {incident.reference}. Select someone else, or ask an administrator to give "
            "them access.",
            field="owner",
        )
    Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)  # lock, so that positions stay unique
    checklist = Checklist.objects.filter(kind=kind, incident=incident).first()
    if checklist is None:
        checklist = Checklist.objects.create(
            organisation_id=incident.organisation_id,
            incident=incident,
            kind=kind,
            title=kind.label,
            position=0 if kind == ChecklistKind.TASKS else incident.checklists.count() + 1,  # tasks are listed first
        )

    return Item.objects.create(
        organisation_id=incident.organisation_id,
        checklist=checklist,
        position=checklist.items.count() + 1,
        text=text,
        owner=owner,
        due_at=due_at,
    )


@transaction.atomic
def set_item_result(item: Item, *, by: Person, result: str, note: str = "", evidence: str = "") -> ItemCompletion:
    """Mark an item as done, not applicable or reopened. Raises ForbiddenError or InvalidInputError.

    Repeating the current result with no new note or evidence, as with a double click, returns the existing completion.
    """
    item = Item.objects.select_for_update(of=("self",)).select_related("checklist").get(pk=item.pk)
    may_check_off(by, item).raise_if_denied()
    note = clean_multiline_text(note, "note", limit=MAX_NOTE_LENGTH, required=False)
    evidence = clean_multiline_text(evidence, "evidence", limit=MAX_NOTE_LENGTH, required=False)

    # Completions are the results that people set. An issue tracker closes an item ("externally") without adding one.
    latest_completion = item.completions.first()
    if latest_completion is None:
        is_reopening_open_item = result == UNDONE and not item.is_closed_externally
        if is_reopening_open_item:
            raise InvalidInputError("This item is already open.", field="result")
    elif not item.is_closed_externally and _is_duplicate(latest_completion, by, result, note, evidence):
        return latest_completion

    apply_result(item, result)
    item.save(update_fields=["state"])
    completion = ItemCompletion.objects.create(
        organisation_id=item.organisation_id,
        item=item,
        person=by,
        result=result,
        note=note,
        evidence=evidence,
    )
    record_event(
        EVENT_KIND_BY_RESULT[result],
        item,
        by=by,
        incident=item.checklist.incident_id,
        text=item.text,
        note=f" – {note}" if note else "",
        evidence=evidence,
        checklist=item.checklist.title,
    )
    return completion


@transaction.atomic
def close_from_tracker(
    item: Item, *, result: str, closed_at: datetime | None, source: str, status: str, url: str
) -> bool:
    """Close an item because its issue was closed in an issue tracker. Return True if the item changed.

    The item stays open if a person set its result after `closed_at`, or at any time if `closed_at` is unknown.
    `completions` records only the results set by people, so nothing is added to it.
    """
    item = Item.objects.select_for_update(of=("self",)).select_related("checklist").get(pk=item.pk)
    if not _is_open_since(item, closed_at):
        return False
    apply_result(item, result)
    item.save(update_fields=["state"])
    record_event(
        events.ITEM_CLOSED_EXTERNALLY,
        item,
        by=SYSTEM,
        incident=item.checklist.incident_id,
        text=item.text,
        source=source,
        status=status,
        url=url,
        closed_at=closed_at.isoformat() if closed_at else "",
        checklist=item.checklist.title,
    )
    return True


@transaction.atomic
def close_automatically(items: QuerySet[Item], *, reason: str, occurred_at: datetime, result: str = DONE) -> None:
    """Close the items because of what happened at `occurred_at`, except those created or reopened since."""
    items = items.filter(state=OPEN, checklist__created_at__lte=occurred_at).select_related("checklist")
    for item in items.select_for_update(of=("self",)).order_by("pk"):
        if _is_open_since(item, occurred_at):
            apply_result(item, result)
            item.closing_reason = reason
            item.save(update_fields=["state", "closing_reason"])
            record_event(
                events.ITEM_CLOSED, item, by=SYSTEM, incident=item.checklist.incident_id, text=item.text, reason=reason
            )


@transaction.atomic
def reopen_automatically(items: QuerySet[Item], *, reason: str) -> None:
    """Reopen the items that the portal completed. A result that a user set is kept."""
    items = items.filter(state=DONE).exclude(closing_reason="").select_related("checklist")
    for item in items.select_for_update(of=("self",)).order_by("pk"):
        if item.is_closed_externally:
            apply_result(item, UNDONE)
            item.closing_reason = ""
            item.save(update_fields=["state", "closing_reason"])
            details = {"text": item.text, "note": f" – {reason}", "evidence": "", "checklist": item.checklist.title}
            record_event(events.ITEM_REOPENED, item, details, by=SYSTEM, incident=item.checklist.incident_id)


def _is_open_since(item: Item, since: datetime | None) -> bool:
    """Return whether the item is open and no one has set its result since then, or ever if the time is unknown."""
    completions = item.completions.filter(at__gte=since) if since else item.completions.all()
    return item.state == OPEN and not completions.exists()


def _is_duplicate(completion: ItemCompletion, by: Person, result: str, note: str, evidence: str) -> bool:
    """Return True if a submission repeats the result of `completion` and has no new note or evidence."""
    if completion.result != result:
        return False
    if not note and not evidence:
        return True  # if two people check off the same item, only the first is recorded
    is_same_person = completion.person_id == by.pk
    return is_same_person and completion.note == note and completion.evidence == evidence


def move_run_checklists(duplicate: Incident, survivor: Incident) -> None:
    """Move the checklists of a duplicate's finished runs, so that their open items remain someone's follow-ups."""
    duplicate.checklists.exclude(rollback_id=None).update(incident=survivor)
