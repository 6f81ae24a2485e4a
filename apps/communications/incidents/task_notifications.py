"""Notifies the assignee of a task."""

from __future__ import annotations

from django.conf import settings

from apps.checklists.events import TASK_ASSIGNED
from apps.checklists.models import Item
from apps.checklists.permissions import can_own_task
from apps.checklists.states import OPEN
from apps.communications.direct_messages import post_and_mention
from apps.incidents.lifecycle import is_urgent
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import list_connections
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("notify task assignees", TASK_ASSIGNED)
def notify_assignee(event: Event) -> None:
    """Notify by chat, email and push, unless the task is closed or self-assigned, or its owner has lost access."""
    item = Item.objects.select_related("checklist__incident").get(pk=event.subject_id)
    owner, incident = item.owner, item.checklist.incident
    if owner is None or owner.pk == event.actor_id or item.state != OPEN or not can_own_task(owner, incident):
        return
    text = f"{incident.reference}: {event.text}"
    path = item.get_absolute_url()
    key = f"event:{event.pk}"
    for chat in list_connections("chat", incident, incident.organisation_id):
        post_and_mention(
            chat, [owner], f"{text}\n{settings.BASE_URL}{path}", deduplication_key=key, scopes=(), incident=incident
        )
    notify_people(
        RecipientChannels([owner], incident, incident.organisation_id),
        text,
        deduplication_key=key,
        scopes=(),
        subject=fit_subject("Task in {}: {}", incident.reference, item.text),
        link_url=path,
        urgent_ids={owner.pk} if is_urgent(incident) and not incident.resolved_at else (),
        incident=incident,
    )
