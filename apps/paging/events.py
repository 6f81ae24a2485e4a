"""Audit event kinds for paging."""

from apps.timeline.event_kinds import register_event_kind

EXTERNAL_INCIDENT_LINKED = register_event_kind("counterpart.named", "{actor} linked {connection} incident {reference}")
PAGE_SENT = register_event_kind("page.sent", "{actor} paged {names}: {message}")
PAGE_CANCELLED = register_event_kind("page.cancelled", "{actor} cancelled the page to {target}: {title}")
PAGE_ROUTED = register_event_kind("page.routed", "Paging {names} ({level}): {title}")
PAGE_ACKNOWLEDGED = register_event_kind("page.acknowledged", "{actor} acknowledged the page: {title}")
PAGE_HANDLED_EXTERNALLY = register_event_kind(
    "page.externally_acknowledged", "The page was acknowledged or resolved in {pager}: {title}"
)
PAGE_UNANSWERED = register_event_kind("page.unanswered", "No one on call acknowledged the page: {title}")
PAGE_UNDELIVERED = register_event_kind("page.undelivered", "No one on call could be reached: {title}")
PAGE_UNASSIGNED = register_event_kind("page.unassigned", "No one was on call: {title}")
PAGE_EXHAUSTED = register_event_kind("page.exhausted", "The page reached its limit of {limit} repeats: {title}")
PAGE_ANSWERED_BY_COMMAND = register_event_kind(
    "page.answered_by_command", "Stopped paging because {name} is now the commander: {title}"
)
PAGE_RESOLVED = register_event_kind("page.resolved", "Closed the page because {because}: {title}")
