"""A postmortem's action items: checklist items with an owner and a due date that prevent a recurrence."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.checklists import events as checklist_events
from apps.checklists import lifecycle as checklists
from apps.checklists.models import Checklist, ChecklistKind, Item
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.notifications.scoped_channels import find_connection
from apps.postmortems.history import IncidentHistory
from apps.postmortems.models import Postmortem
from apps.providers.models import Connection
from rollback_portal.sdk.timestamps import MAX_YEAR

END_OF_DAY = time(23, 59)
TRACKER_ROLE = "tracker"
OPENING_KINDS = (
    checklist_events.CHECKLIST_OPENED.name,
    checklist_events.ITEM_ADDED.name,
    checklist_events.ITEM_REOPENED.name,
)
CLOSING_KINDS = (
    checklist_events.ITEM_DONE.name,
    checklist_events.ITEM_NOT_APPLICABLE.name,
    checklist_events.ITEM_CLOSED_EXTERNALLY.name,
)


@dataclass(frozen=True)
class Task:
    """An action item, and the notice that created its tracker issue, if any."""

    item: Item
    issue: Notification | None


def get_action_items() -> QuerySet[Item]:
    return Item.objects.filter(checklist__in=Checklist.objects.filter(kind=ChecklistKind.ACTION_ITEMS))


def list_tasks(incident: Incident) -> list[Task]:
    """Return the action items of an incident's postmortem in creation order. Uses two queries."""
    queryset = get_action_items().filter(checklist__incident=incident)
    items = list(queryset.select_related("owner").order_by("position"))
    if not items:
        return []
    # Tracker issues are created by outbox notifications, whose deduplication key identifies the item.
    issue_keys = [get_issue_key(item) for item in items]
    notifications = Notification.objects.filter(
        organisation_id=incident.organisation_id, deduplication_key__in=issue_keys
    )
    issues = {
        notification.deduplication_key: notification for notification in notifications.select_related("connection")
    }
    return [Task(item, issues.get(get_issue_key(item))) for item in items]


@transaction.atomic
def add_task(
    postmortem: Postmortem,
    *,
    by: Person,
    text: str,
    owner: Person | None = None,
    due_on: date | None = None,
    tracked: bool = False,
) -> Item:
    """Add an action item, due at the end of `due_on` in the organisation's time zone.

    With `tracked`, also queue a tracker issue. Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` if
    an issue is requested but no tracker is connected.
    """
    incident = postmortem.incident
    may_lead(by, incident).raise_if_denied()
    zone = get_organisation_time_zone(incident.organisation)
    today = timezone.localdate(timezone=zone)
    if due_on and due_on < today:
        raise InvalidInputError(f"The due date is in the past. Select {today:%-d %B %Y} or later.", field="due_on")
    if due_on and due_on.year > MAX_YEAR:
        raise InvalidInputError(f"The due date must be in the year {MAX_YEAR} or earlier.", field="due_on")
    due_at = datetime.combine(due_on, END_OF_DAY, zone) if due_on else None
    item = checklists.add_item(incident, ChecklistKind.ACTION_ITEMS, by=by, text=text, owner=owner, due_at=due_at)
    if tracked:
        queue_issue(item, incident)
    return item


def queue_issue(item: Item, incident: Incident) -> None:
    """Queue a tracker issue for the item in the outbox. Idempotent."""
    tracker = find_tracker(incident)
    if tracker is None:
        raise ApplicationError(
            "No issue tracker is connected to this environment. Nothing was changed.", code="not_connected"
        )
    lines = [f"Follow-up from the {incident.reference} post-mortem: {incident.title}."]
    if item.owner:
        lines.append(f"Owner: {item.owner.name}.")
    if item.due_at:
        due_at = item.due_at.astimezone(get_organisation_time_zone(incident.organisation))
        lines.append(f"Due: {due_at:%d %B %Y}.")
    lines.append(f"{settings.BASE_URL}{incident.postmortem.get_absolute_url()}")
    enqueue(
        tracker,
        "\n\n".join(lines),
        deduplication_key=get_issue_key(item),
        scopes=(),
        subject=item.text[:200],
        incident=incident,
    )


def find_tracker(incident: Incident) -> Connection | None:
    """Return the issue tracker connection for the incident's environment, or None."""
    return find_connection(TRACKER_ROLE, incident, incident.organisation_id)


def get_issue_key(item: Item) -> str:
    """Return the deduplication key of the notification that links an item to its issue."""
    return f"task:{item.pk}"


def format_tasks(history: IncidentHistory, zone: ZoneInfo) -> list[str]:
    """Return the action items as Markdown checkboxes, as they were at the end of `history`.

    Each item's state comes from its last audit event in `history`. Items that were added later are omitted.
    """
    item_events = history.events.filter(kind__in=[*OPENING_KINDS, *CLOSING_KINDS])
    last_event_kinds = dict(item_events.values_list("subject_id", "kind"))
    history_until_now = IncidentHistory(history.incident)
    additions = history_until_now.events.filter(kind=checklist_events.ITEM_ADDED.name)
    individually_added_ids = set(additions.values_list("subject_id", flat=True))
    lines = []
    for task in list_tasks(history.incident):
        item_id = str(task.item.pk)
        last_kind = last_event_kinds.get(item_id)
        was_created_with_checklist = item_id not in individually_added_ids
        if last_kind is None and was_created_with_checklist:  # only the checklist has a creation event
            last_kind = last_event_kinds.get(str(task.item.checklist_id))
        if last_kind:
            lines.append(_format_task(task.item, zone, is_open=last_kind in OPENING_KINDS))
    return lines


def _format_task(item: Item, zone: ZoneInfo, *, is_open: bool) -> str:
    owner_text = f", {item.owner.name}" if item.owner else ""
    due_text = f", due {item.due_at.astimezone(zone):%d %B %Y}" if item.due_at else ""
    checkbox = "[ ]" if is_open else "[x]"
    return f"- {checkbox} {item.text}{owner_text}{due_text}"
