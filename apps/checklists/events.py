"""Audit event kinds for checklists."""

from apps.timeline.event_kinds import register_event_kind

CHECKLIST_OPENED = register_event_kind("checklist.opened", "A checklist is open: {title} ({count})")
ITEM_ADDED = register_event_kind("checklist.item_added", "{actor} added to “{title}”: {text}")
ITEM_DONE = register_event_kind("checklist.item_done", "{actor} ticked: {text}{note}")
ITEM_NOT_APPLICABLE = register_event_kind(
    "checklist.item_ruled_out", "{actor} ruled out as not applicable: {text}{note}"
)
ITEM_CLOSED_EXTERNALLY = register_event_kind(
    "checklist.item_closed_outside", "{source} says “{status}”, which closes: {text}"
)
ITEM_REOPENED = register_event_kind("checklist.item_undone", "{actor} took back the tick: {text}{note}")
