"""Audit event kinds for drills and their calendar feeds."""

from apps.timeline.event_kinds import register_event_kind

PLANNED = register_event_kind("drill.planned", "{actor} planned to practise “{playbook}” on {day}{leader}")
RESCHEDULED = register_event_kind("drill.moved", "{actor} moved the drill of “{playbook}” to {day}{leader}")
STARTED = register_event_kind("drill.started", "{actor} began to practise “{playbook}” in {environment}")
COMPLETED = register_event_kind("drill.held", "{actor} closed the drill of “{playbook}”: {outcome}. {lessons}")
CANCELLED = register_event_kind("drill.cancelled", "{actor} called the drill of “{playbook}” off: {reason}")
CALENDAR_SHARED = register_event_kind("drill_calendar.shared", "{actor} made an address of the calendar of drills")
CALENDAR_REVOKED = register_event_kind("drill_calendar.revoked", "{actor} revoked an address of the calendar of drills")
