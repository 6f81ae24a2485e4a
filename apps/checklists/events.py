"""Audit event kinds for checklists."""

from dataclasses import dataclass

from apps.timeline.event_kinds import EventDetails, register_event_kind

CHECKLIST_OPENED = register_event_kind("checklist.opened", "Checklist created: {title} ({count})")
ITEM_ADDED = register_event_kind("checklist.item_added", "{actor} added an item to “{title}”: {text}")
TASK_ASSIGNED = register_event_kind("checklist.task_assigned", "{actor} assigned a task to {owner}: {text}")
ITEM_DONE = register_event_kind("checklist.item_done", "{actor} completed: {text}{note}")
ITEM_NOT_APPLICABLE = register_event_kind("checklist.item_ruled_out", "{actor} marked as not applicable: {text}{note}")
ITEM_CLOSED_EXTERNALLY = register_event_kind(
    "checklist.item_closed_outside", "Closed in {source} with status “{status}”: {text}"
)
ITEM_CLOSED = register_event_kind("checklist.item_closed", "Closed “{text}” automatically. {reason}")
ITEM_REOPENED = register_event_kind("checklist.item_undone", "{actor} reopened: {text}{note}")


@dataclass(frozen=True)
class ExternalClosureDetails(EventDetails):
    """The details of the event that an item's ticket was closed in its tracker."""

    url: str = ""
