"""Audit event kinds for playbooks."""

from apps.timeline.event_kinds import register_event_kind

DRAFTED = register_event_kind("playbook.drafted", "{actor} drafted revision {revision} of {playbook}.")
IMPORTED = register_event_kind(
    "playbook.imported", "{actor} imported {document} as revision {revision} of {playbook}, a draft."
)
REVISED = register_event_kind(
    "playbook.draft_changed", "{actor} changed the draft of revision {revision} of {playbook}."
)
DISCARDED = register_event_kind(
    "playbook.draft_discarded", "{actor} discarded the draft of revision {revision} of {playbook}."
)
PUBLISHED = register_event_kind("playbook.published", "{actor} published revision {revision} of {playbook}: {comment}")
RESTORED = register_event_kind(
    "playbook.revision_restored",
    "{actor} took revision {restored} of {playbook} up again as draft {revision}.",
)
SHIPPED = register_event_kind(
    "playbook.shipped", "{playbook} came with the product and was published as revision {revision}."
)
CONFIRMED = register_event_kind(
    "playbook.confirmed", "{actor} read revision {revision} of {playbook} and found it still right."
)
RETIRED = register_event_kind("playbook.retired", "{actor} retired {playbook}, so it is no longer offered: {reason}")
REINSTATED = register_event_kind("playbook.offered_again", "{actor} put {playbook} back, so it is offered again.")
