"""Audit event kinds for incidents. Those marked "stakeholder" must not name causes or include notes."""

from apps.timeline.event_kinds import register_event_kind

DECLARED = register_event_kind("incident.declared", "{actor} declared {severity}: {title}", "stakeholder")
TITLE_CORRECTED = register_event_kind("incident.title_corrected", "{actor} corrected the title: {title}", "stakeholder")
FACTS_CORRECTED = register_event_kind("incident.corrected", "{actor} corrected {changes}")
COMPONENTS_MARKED = register_event_kind("incident.parts_marked", "What is affected: {parts}", "stakeholder")
CLIENTS_MARKED = register_event_kind("incident.clients_marked", "{actor} marked which clients feel it: {clients}")
SEVERITIES_DEFINED = register_event_kind("severity.defined", "{actor} wrote down what {severity} means: {meaning}")
CLIENTS_CHANGED = register_event_kind("client.named", "{actor} changed the list of clients: {changes}.")
SUSPECTED = register_event_kind("incident.suspected", "{actor} suspects {release}{because}")
IDENTIFIED = register_event_kind("incident.identified", "{actor} identified the cause", "stakeholder")
SEVERITY_CHANGED = register_event_kind(
    "incident.severity_changed", "{actor} changed the severity from {before} to {after}{together}{because}"
)
SEVERITY_CONFIRMED = register_event_kind(
    "incident.severity_confirmed", "{actor} judged the severity {severity}{together}{because}"
)
PRIVACY_ASSESSED = register_event_kind(
    "incident.privacy_judged", "{actor} said that personal data or compliance is {whether}{because}"
)
COMMAND_TAKEN = register_event_kind("incident.command_taken", "{actor} took command")
COMMAND_ASSIGNED = register_event_kind("incident.command_given", "{actor} made {name} incident lead")
NOTE_ADDED = register_event_kind("incident.noted", "{actor} noted: {note}")
NOTE_BACKDATED = register_event_kind("incident.recalled", "{actor} added what had happened before: {note}")
NOTE_CORRECTED = register_event_kind("incident.note_corrected", "{actor} corrected a note: {note}")
FILES_ADDED = register_event_kind("incident.files_added", "{actor} added files to a note: {names}")
CLOSED = register_event_kind("incident.closed", "{actor} closed the incident{because}")
RECOVERY_STARTED = register_event_kind("incident.recovery_begun", "A change is being rolled back", "stakeholder")
RECOVERY_HALTED = register_event_kind("incident.recovery_halted", "The rollback stopped: {reason}")
MONITORING_STARTED = register_event_kind(
    "incident.monitored", "The change has been rolled back, and the service is being monitored", "stakeholder"
)
RESOLVED_WHILE_UNHEALTHY = register_event_kind(
    "incident.resolved_anyway", "{actor} resolves it although a limit is broken: {broken}"
)
RESOLVED = register_event_kind("incident.resolved", "{actor} resolved the incident", "stakeholder")
REOPENED = register_event_kind("incident.reopened", "{actor} reopened the incident", "stakeholder")
