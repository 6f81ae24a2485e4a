"""Exposes checklist items as follow-ups."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from urllib.parse import quote

from django.db.models import Prefetch, QuerySet
from django.urls import reverse

from apps.checklists.events import ITEM_CLOSED, ITEM_CLOSED_EXTERNALLY, ExternalClosureDetails
from apps.checklists.models import Item, ItemCompletion, ItemKind, build_item_url
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.follow_ups import FollowUp, FollowUpAction
from apps.incidents.impact import build_run_filter
from apps.incidents.models import Incident
from apps.timeline.models import Event


@dataclass(frozen=True, kw_only=True)
class ItemFollowUp(FollowUp):
    """A follow-up that users can check off."""

    item: Item


def iter_commitments(incident: Incident) -> Iterable[FollowUp]:
    """Yield an incident's checklist items and tasks, with completion time and evidence."""
    return iter_item_follow_ups(get_incident_items(incident), lambda item: incident)


def get_incident_items(incident: Incident) -> QuerySet[Item]:
    """Return the items of the incident and its duplicates that its viewer can see."""
    is_run_visible = build_run_filter(incident, "checklist__rollback_id")
    incident_filter = build_incident_filter(incident.pk, "checklist__incident", visibility=incident.viewer_visibility)
    return Item.objects.filter(is_run_visible, incident_filter)


def iter_item_follow_ups(queryset: QuerySet[Item], get_incident: Callable[[Item], Incident]) -> Iterable[ItemFollowUp]:
    """Yield a follow-up for each item, in the order of their checklists. It links to `get_incident(item)`."""
    completions = Prefetch("completions", ItemCompletion.objects.select_related("person"))
    queryset = queryset.order_by("checklist__position", "checklist_id", "position")
    items = list(queryset.select_related("checklist").prefetch_related(completions))
    closure_events = _get_external_closure_events([item for item in items if item.is_closed_externally])
    for item in items:
        closure_event = closure_events.get(str(item.pk))
        completion = item.latest_completion
        completed_at = None
        evidence = ""
        if closure_event:
            completed_at = closure_event.occurred_at
            evidence = ExternalClosureDetails.parse(closure_event.details).url or closure_event.text
        elif completion and item.state != "open":
            completed_at = completion.at
            evidence = completion.evidence or completion.note or f"Checked off by {completion.person.name}"
        action, url = _get_action(item, get_incident(item).get_absolute_url())
        yield ItemFollowUp(
            item.pk,
            item.text,
            item.assignee_label,
            item.due_at,
            completed_at,
            evidence,
            url,
            action,
            item.owner_id,
            item=item,
        )


def _get_action(item: Item, incident_url: str) -> tuple[FollowUpAction | None, str]:
    """Return the item's button, if any, and the URL at which the item is completed."""
    match item.kind:
        case ItemKind.PLAYBOOK_REVIEW:
            return FollowUpAction.REVIEW_PLAYBOOK, reverse("playbooks:playbook", args=[item.reference])
        case ItemKind.DATA_LOSS_UPDATE:
            return FollowUpAction.POST_UPDATE, f"{incident_url}?template={quote(item.reference)}#update"
        case ItemKind.SUMMARY_UPDATE:
            return FollowUpAction.POST_UPDATE, f"{incident_url}#update"
    return None, build_item_url(incident_url, item.pk)


def _get_external_closure_events(items: list[Item]) -> dict[str, Event]:
    """Map each item id to the latest event that closed it automatically. No query if `items` is empty."""
    if not items:
        return {}
    closure_events = Event.objects.filter(
        organisation_id=items[0].organisation_id,
        kind__in=(ITEM_CLOSED.name, ITEM_CLOSED_EXTERNALLY.name),
        subject_kind="item",
        subject_id__in=[str(item.pk) for item in items],
    )
    return {event.subject_id: event for event in closure_events.order_by("occurred_at")}
