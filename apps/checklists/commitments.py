"""Exposes checklist items with a due time as follow-ups and incident commitments."""

from __future__ import annotations

from collections.abc import Iterable

from apps.checklists.events import ITEM_CLOSED_EXTERNALLY, ExternalClosureDetails
from apps.checklists.models import Item
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.follow_ups import FollowUp
from apps.incidents.impact import build_run_filter
from apps.incidents.models import Incident
from apps.timeline.models import Event


def iter_commitments(incident: Incident) -> Iterable[FollowUp]:
    """Yield an incident's checklist items that have a due time, with completion time and evidence."""
    is_run_visible = build_run_filter(incident, "checklist__rollback_id")
    incident_filter = build_incident_filter(incident.pk, "checklist__incident", visibility=incident.viewer_visibility)
    queryset = Item.objects.filter(is_run_visible, incident_filter, due_at__isnull=False)
    items = list(queryset.select_related("checklist__incident", "owner").prefetch_related("completions__person"))
    closure_events = _get_external_closure_events([item for item in items if item.is_closed_externally])
    for item in items:
        closure_event = closure_events.get(str(item.pk))  # set if an issue tracker closed the item
        completion = item.latest_completion
        completed_at = None
        evidence = ""
        if closure_event:
            completed_at = closure_event.occurred_at
            evidence = ExternalClosureDetails.parse(closure_event.details).url or closure_event.text
        elif completion and item.state != "open":
            completed_at = completion.at
            evidence = completion.evidence or completion.note or f"Checked off by {completion.person.name}"
        yield FollowUp(
            item.text,
            item.assignee_label,
            item.due_at,
            completed_at,
            evidence,
            item.get_absolute_url(),
            is_checklist_item=True,
        )


def _get_external_closure_events(items: list[Item]) -> dict[str, Event]:
    """Map each item id to the latest issue tracker event that closed it. No query if `items` is empty."""
    if not items:
        return {}
    closure_events = Event.objects.filter(
        organisation_id=items[0].organisation_id,
        kind=ITEM_CLOSED_EXTERNALLY.name,
        subject_kind="item",
        subject_id__in=[str(item.pk) for item in items],
    )
    return {event.subject_id: event for event in closure_events.order_by("occurred_at")}
