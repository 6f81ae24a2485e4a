"""What is to be done so that it does not happen again: items of a checklist, each with an owner and a day."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime, time
from typing import Any

from django.conf import settings
from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.time_zones import zone_of
from apps.checklists import lifecycle as checklists
from apps.checklists.models import Item
from apps.communications.models import Notice
from apps.communications.notifications.scoped_channels import connection_of
from apps.communications.outbox.outbox import put
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.postmortems.models import Postmortem
from apps.providers.models import Connection
from apps.timeline.exceptions import Refused

LIST = "So that it does not happen again"
LAST_MINUTE = time(23, 59)
TRACKER = "tracker"


@dataclass(frozen=True)
class Task:
    """One item with what became of it in the tracker, if it was sent there."""

    item: Item
    issue: Notice | None


def tasks_of(incident: Incident) -> list[Task]:
    """Return the tasks of an incident's postmortem, in the order in which they were added. Two queries."""
    rows = Item.objects.filter(checklist__incident=incident, checklist__title=LIST).select_related("owner")
    items = list(rows.order_by("position"))
    reasons = {reason_of(item): item.pk for item in items}
    sent = Notice.objects.filter(organisation_id=incident.organisation_id, reason__in=reasons).select_related(
        "connection"
    )
    issues = {reasons[notice.reason]: notice for notice in sent} if items else {}
    return [Task(item, issues.get(item.pk)) for item in items]


@transaction.atomic
def add_task(
    postmortem: Postmortem, *, by: Person, text: str, owner: Person | None = None, due_on: date | None = None,
    tracked: bool = False,
) -> Item:  # fmt: skip
    """Add a task; its day ends where the organisation is. With `tracked` the tracker gets an issue of it as well.

    Raises Forbidden, Unacceptable, or Refused where an issue is wanted and no tracker is connected.
    """
    incident = postmortem.incident
    may_lead(by, incident).or_refuse()
    due_at = datetime.combine(due_on, LAST_MINUTE, zone_of(incident.organisation)) if due_on else None
    item = checklists.add(incident, LIST, by=by, text=text, owner=owner, due_at=due_at)
    if tracked:
        track(item, incident)
    return item


def track(item: Item, incident: Incident) -> None:
    """Put an issue of a task into the outbox. Doing it twice makes one issue."""
    tracker = tracker_of(incident)
    if tracker is None:
        raise Refused("No tracker is connected to this environment. Nothing was added.", code="not_connected")
    lines = [f"From the post-mortem of {incident.reference}: {incident.title}."]
    lines += [f"Owner: {item.owner.name}."] if item.owner else []
    lines += [f"Due: {item.due_at:%d %B %Y}."] if item.due_at else []
    lines.append(f"{settings.BASE_URL}{incident.postmortem.get_absolute_url()}")
    put(tracker, "\n\n".join(lines), reason=reason_of(item), subject=item.text[:200], incident=incident)


def tracker_of(incident: Incident) -> Connection | None:
    """Return what makes issues for the incident's environment, if anything does."""
    return connection_of(TRACKER, incident, incident.organisation_id)


def reason_of(item: Any) -> str:
    """Return why the issue of a task is made: by this it is found again."""
    return f"task:{item.pk}"


def lines_of(tasks: Iterable[Task]) -> list[str]:
    """Return the tasks as lines of a document, with a box each."""
    return [_line(task.item) for task in tasks]


def _line(item: Item) -> str:
    who = f", {item.owner.name}" if item.owner else ""
    due = f", by {item.due_at:%d %B %Y}" if item.due_at else ""
    return f"- [{' ' if item.state == 'open' else 'x'}] {item.text}{who}{due}"
