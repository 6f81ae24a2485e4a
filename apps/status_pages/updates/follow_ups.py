"""The updates that are owed to external audiences after an incident. Posting one checks its item off."""

from __future__ import annotations

from datetime import timedelta

from apps.checklists import lifecycle
from apps.checklists.models import ChecklistKind, Item, ItemKind
from apps.checklists.states import OPEN
from apps.core.clock import database_now
from apps.incidents.duplicates import build_incident_filter, get_survivor
from apps.incidents.events import RESOLVED
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.status_pages import events
from apps.status_pages.models import Update
from apps.status_pages.updates import data_loss
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility

DEADLINE = timedelta(hours=24)


def create_follow_up_checklist(incident: Incident) -> None:
    """Ask for a summary within a day, and for notice of any unannounced data loss, once for each resolution."""
    kind = ChecklistKind.EXTERNAL_FOLLOW_UPS
    if incident.checklists.filter(kind=kind, key="").exists():
        return  # earlier versions created one per incident, without the key and item kinds that prevent duplicates
    due_at = database_now() + DEADLINE
    text = "Send an incident summary: what happened, actions taken, and next steps with due dates."
    items = [{"text": text, "due_at": due_at, "kind": ItemKind.SUMMARY_UPDATE}]
    if data_loss.draft_data_loss_update(incident):
        text = "Notify affected users of data loss."
        items.append(
            {"text": text, "due_at": due_at, "kind": ItemKind.DATA_LOSS_UPDATE, "reference": data_loss.TEMPLATE_NAME}
        )
    open_kinds = set(Item.objects.filter(checklist__incident=incident, state=OPEN).values_list("kind", flat=True))
    items = [item for item in items if item["kind"] not in open_kinds]
    if items:
        key = f"resolution[{incident.events.filter(kind=RESOLVED.name).count()}]"
        lifecycle.create_checklist(incident, None, kind.label, items, by=SYSTEM, key=key, kind=kind)


@event_handler("check off posted updates", events.UPDATE_POSTED, events.DATA_LOSS_ANNOUNCED)
def check_off_posted_updates(event: Event) -> None:
    is_update = event.kind == events.UPDATE_POSTED.name
    if event.incident is None or (is_update and event.visibility == Visibility.INTERNAL):
        return
    incident = get_survivor(event.incident)
    items = Item.objects.filter(build_incident_filter(incident.pk, "checklist__incident"), state=OPEN)
    notices = items.filter(kind=ItemKind.DATA_LOSS_UPDATE)
    if notices.exists() and not data_loss.draft_data_loss_update(incident):
        lifecycle.close_automatically(notices, reason="Stakeholders were told.", occurred_at=event.occurred_at)
    summaries = items.filter(kind=ItemKind.SUMMARY_UPDATE)
    if is_update and summaries.exists() and _is_summary(Update.objects.get(pk=event.subject_id)):
        reason = "An update was posted after the resolution."
        lifecycle.close_automatically(summaries, reason=reason, occurred_at=event.occurred_at)


def _is_summary(update: Update) -> bool:
    """Return whether a person wrote the update after the resolution was announced, and not from the data loss draft."""
    if update.is_automatic or update.phase != IncidentState.RESOLVED or update.incident.resolved_at is None:
        return False
    resolutions = update.incident.updates.exclude(audience=Visibility.INTERNAL).filter(
        phase=IncidentState.RESOLVED, created_at__gte=update.incident.resolved_at, created_at__lt=update.created_at
    )
    if update.audience != Visibility.PUBLIC and resolutions.filter(audience=Visibility.PUBLIC).exists():
        return False
    subject_ids = [str(pk) for pk in (update.pk, update.approval_request_id) if pk]
    notices = update.incident.events.filter(kind=events.DATA_LOSS_UPDATE_WRITTEN.name, subject_id__in=subject_ids)
    return resolutions.exists() and not notices.exists()
