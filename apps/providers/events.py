"""Audit event kinds for connections. They never contain credentials."""

from apps.timeline.event_kinds import register_event_kind

CREATED = register_event_kind("connection.created", "{actor} connected {provider} as “{name}”.")
CREDENTIALS_REENCRYPTED = register_event_kind(
    "connection.credentials_resealed", "{actor} re-encrypted the credentials of {count} connections with a newer key."
)
CREDENTIALS_REPLACED = register_event_kind(
    "connection.credentials_replaced", "{actor} replaced the credentials of “{name}”."
)
CHANGED = register_event_kind("connection.changed", "{actor} updated the connection “{name}”: {changes}.")
REMOVED = register_event_kind("connection.removed", "{actor} removed the connection “{name}” and its credentials.")
WEBHOOK_RECEIVED = register_event_kind(
    "hook.received", "{provider} sent “{event}” to the connection “{name}”.", verbose=True
)
QUERIED = register_event_kind("connection.asked", "{actor} ran a check on “{name}”: {question}.")
CHECKED = register_event_kind("connection.checked", "{actor} checked the connection “{name}”: {result}.")
