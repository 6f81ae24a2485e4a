"""Audit event kinds for playbooks."""

from apps.timeline.event_kinds import register_event_kind

DRAFTED = register_event_kind("playbook.drafted", "{actor} drafted revision {revision} of {playbook}.")
IMPORTED = register_event_kind(
    "playbook.imported", "{actor} imported {document} as draft revision {revision} of {playbook}."
)
REVISED = register_event_kind("playbook.draft_changed", "{actor} edited draft revision {revision} of {playbook}.")
DISCARDED = register_event_kind(
    "playbook.draft_discarded", "{actor} discarded draft revision {revision} of {playbook}."
)
PUBLISHED = register_event_kind("playbook.published", "{actor} published revision {revision} of {playbook}: {comment}")
RESTORED = register_event_kind(
    "playbook.revision_restored",
    "{actor} restored revision {restored} of {playbook} as draft revision {revision}.",
)
SHIPPED = register_event_kind("playbook.shipped", "Built-in playbook {playbook} was published as revision {revision}.")
CONFIRMED = register_event_kind(
    "playbook.confirmed", "{actor} reviewed revision {revision} of {playbook} and confirmed it is up to date."
)
RETIRED = register_event_kind("playbook.retired", "{actor} retired {playbook}: {reason}")
REINSTATED = register_event_kind("playbook.offered_again", "{actor} reinstated {playbook}.")
PUSHED = register_event_kind("playbook.pushed", "{actor} pushed revision {revision} of {playbook} from {source}.")
FORCE_PUSHED = register_event_kind(
    "playbook.force_pushed", "{actor} forced a push over revision {replaced} of {playbook}, which stays in its history."
)
LINKED = register_event_kind("playbook.linked", "{actor} linked revision {revision} of {playbook} to {source}.")
UNLINKED = register_event_kind("playbook.unlinked", "{actor} unlinked {playbook} from {source}.")
FILE_DELETED = register_event_kind(
    "playbook.file_deleted", "{actor} pushed commit {commit}, in which {path} no longer defines {playbook}."
)
FILE_RESTORED = register_event_kind("playbook.file_restored", "{actor} restored {playbook} by pushing {path}.")
