"""Audit event kinds for connections and runners. They never contain credentials."""

from apps.timeline.event_kinds import register_event_kind

CREATED = register_event_kind("connection.created", "{actor} connected {provider} as “{name}”.")
CREDENTIALS_REENCRYPTED = register_event_kind(
    "connection.credentials_resealed", "{actor} re-encrypted the credentials of {count} connections with a newer key."
)
CREDENTIALS_REPLACED = register_event_kind(
    "connection.credentials_replaced", "{actor} replaced the credentials of “{name}”."
)
CREDENTIALS_WITHHELD = register_event_kind(
    "connection.credentials_withheld",
    "{actor} changed the destination of “{name}” ({changes}). Its credentials are withheld.",
)
CREDENTIALS_RELEASED = register_event_kind(
    "connection.credentials_released",
    "{actor} released the credentials of “{name}” to its new destination ({changes}).",
)
CHANGED = register_event_kind("connection.changed", "{actor} updated the connection “{name}”: {changes}.")
REMOVED = register_event_kind("connection.removed", "{actor} removed the connection “{name}” and its credentials.")
WEBHOOK_RECEIVED = register_event_kind(
    "hook.received", "{provider} sent “{event}” to the connection “{name}”.", verbose=True
)
QUERIED = register_event_kind("connection.asked", "{actor} ran a check on “{name}”: {question}.")
CHECKED = register_event_kind("connection.checked", "{actor} checked the connection “{name}”: {result}.")
CONTRACT_CHECKED = register_event_kind(
    "connection.contract_checked", "{actor} ran the {mode} contract checks on “{name}”: {result}."
)
TEST_SWITCH_REQUESTED = register_event_kind(
    "connection.test_switch_requested", "{actor} requested a switch of “{name}” to {version} for a contract check."
)

RUNNER_CREATED = register_event_kind("runner.created", "{actor} added the runner “{name}” for {environments}.")
RUNNER_CHANGED = register_event_kind("runner.changed", "{actor} updated the runner “{name}”: {changes}.")
RUNNER_TOKEN_ISSUED = register_event_kind(
    "runner.token_issued", "{actor} issued a new enrolment token for the runner “{name}”."
)
RUNNER_ENROLLED = register_event_kind("runner.enrolled", "The runner “{name}” enrolled from the host “{hostname}”.")
RUNNER_REVOKED = register_event_kind("runner.revoked", "{actor} revoked the runner “{name}”.")
RUNNER_DISCONNECTED = register_event_kind("runner.disconnected", "The runner “{name}” is offline.")
RUNNER_RECONNECTED = register_event_kind("runner.reconnected", "The runner “{name}” is online again.")
RUNNER_OUTDATED = register_event_kind(
    "runner.found_outdated", "The runner “{name}” had version {version}, below the minimum of {minimum}."
)
RUNNER_UPGRADED = register_event_kind("runner.upgraded", "The runner “{name}” was upgraded to version {version}.")
RUNNER_INVENTORY_CHANGED = register_event_kind(
    "runner.inventory_changed", "The runner “{name}” reported a new configuration.", verbose=True
)
RUNNER_KEYS_REENCRYPTED = register_event_kind(
    "runner.keys_reencrypted", "{actor} re-encrypted {count} runner secrets with a newer key."
)
LATE_RESULT_RECEIVED = register_event_kind(
    "runner.late_result_received", "The runner “{name}” sent a late result for “{target}”: {summary}"
)
