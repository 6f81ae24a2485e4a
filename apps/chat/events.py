"""Audit event kinds for chat."""

from apps.timeline.event_kinds import register_event_kind

CHANNEL_MENTIONS_CHANGED = register_event_kind(
    "loudness.changed", "{actor} updated channel mentions (@channel: {everybody}; @here: {present})"
)
CHAT_GROUPS_SET = register_event_kind("chat_group.named", "{actor} mapped {roles} to user groups in {name}")
CHAT_LINKED = register_event_kind("chat_account.linked", "{actor} linked chat account {account} in {place}")
CHAT_UNLINKED = register_event_kind("chat_account.ended", "{actor} unlinked chat account {account} in {place}")
CHAT_CHANNEL_CREATED = register_event_kind("chat_channel.created", "Created channel #{channel} in {connection}.{note}")
CHAT_CHANNEL_FAILED = register_event_kind(
    "chat_channel.failed",
    "Could not set up channel #{channel} in {connection}, so messages stay in the incident's thread. {reason}",
)
