"""Audit event kinds for incidents. Those marked "stakeholder" must not name causes or include notes."""

from dataclasses import dataclass

from apps.timeline.event_kinds import EventDetails, register_event_kind

DECLARED = register_event_kind("incident.declared", "{actor} declared {severity}: {title}", "stakeholder")
TITLE_CORRECTED = register_event_kind(
    "incident.title_corrected", "{actor} changed the title to “{title}”", "stakeholder"
)
FACTS_CORRECTED = register_event_kind("incident.corrected", "{actor} changed {changes}")
COMPONENTS_MARKED = register_event_kind("incident.parts_marked", "Affected components: {parts}", "stakeholder")
MOVED = register_event_kind("incident.moved", "{actor} moved the incident to {environment}")
LOCAL_ROLLBACK_LINKED = register_event_kind("incident.local_rollback_linked", "From the audit log: {report}")
COMMANDER_UNASSIGNED = register_event_kind(
    "incident.commander_unassigned", "{name} is no longer the commander, because they have no access after the move"
)
COMMANDER_DEACTIVATED = register_event_kind(
    "incident.commander_deactivated", "{name} is no longer the commander, because they were deactivated"
)
COMMANDER_ACCESS_REVOKED = register_event_kind(
    "incident.commander_access_revoked", "{name} is no longer the commander, because their roles no longer allow it"
)
ENVIRONMENT_ADDED = register_event_kind(
    "incident.environment_added", "{actor} added {environment} to the affected environments"
)
ENVIRONMENT_REMOVED = register_event_kind(
    "incident.environment_removed", "{actor} removed {environment} from the affected environments"
)
IMPACT_CHANGED = register_event_kind("incident.impact_changed", "{actor} set the impact on {environment} to {impact}")
ENVIRONMENT_RECOVERED = register_event_kind(
    "incident.environment_recovered", "{actor} marked {environment} as recovered"
)
RECOVERED = register_event_kind("incident.recovered", "{environment} had recovered")
RELAPSED = register_event_kind("incident.relapsed", "{environment} was affected again")
FAILURE_DETECTED = register_event_kind("incident.failure_detected", "New failure in {environment}")
SCOPE_EVENT_KINDS = frozenset(
    kind.name for kind in (MOVED, ENVIRONMENT_ADDED, ENVIRONMENT_REMOVED, IMPACT_CHANGED, ENVIRONMENT_RECOVERED)
)
CLIENTS_MARKED = register_event_kind("incident.clients_marked", "{actor} updated the affected clients: {clients}")
SEVERITIES_DEFINED = register_event_kind("severity.defined", "{actor} updated the definition of {severity}: {meaning}")
CLIENTS_CHANGED = register_event_kind("client.named", "{actor} updated the client list: {changes}.")
SUSPECTED = register_event_kind("incident.suspected", "{actor} marked {release} as the suspected cause{because}")
SUSPECT_CLEARED = register_event_kind(
    "incident.suspect_cleared", "{actor} withdrew {release} as the suspected cause{because}"
)
IDENTIFIED = register_event_kind("incident.identified", "{actor} identified the cause", "stakeholder")
SEVERITY_CHANGED = register_event_kind(
    "incident.severity_changed", "{actor} changed the severity from {before} to {after}{together}{because}"
)
SEVERITY_CONFIRMED = register_event_kind(
    "incident.severity_confirmed", "{actor} confirmed the severity as {severity}{together}{because}"
)
REASSESSMENT_CONFIRMED = register_event_kind(
    "incident.reassessment_confirmed", "{actor} confirmed the changes to this {severity} incident as a second user"
)
PRIVACY_ASSESSED = register_event_kind(
    "incident.privacy_judged", "{actor} marked personal data or compliance as {whether}{because}"
)
COMMAND_TAKEN = register_event_kind("incident.command_taken", "{actor} took command")
COMMAND_ASSIGNED = register_event_kind("incident.command_given", "{actor} assigned {name} as incident commander")
NOTE_ADDED = register_event_kind("incident.noted", "{actor} added a note: {note}")
NOTE_BACKDATED = register_event_kind("incident.recalled", "{actor} added a backdated note: {note}")
NOTE_CORRECTED = register_event_kind("incident.note_corrected", "{actor} edited a note: {note}")
FILES_ADDED = register_event_kind("incident.files_added", "{actor} attached files to a note: {names}")
CLOSED = register_event_kind("incident.closed", "{actor} closed the incident{because}")
RECOVERY_STARTED = register_event_kind("incident.recovery_begun", "Mitigation started", "stakeholder")
RECOVERY_HALTED = register_event_kind("incident.recovery_halted", "Mitigation stopped: {reason}")
MONITORING_STARTED = register_event_kind("incident.monitored", "Monitoring started", "stakeholder")
INVESTIGATION_RESUMED = register_event_kind(
    "incident.investigation_resumed", "The investigation resumed", "stakeholder"
)
RESOLVED_WHILE_UNHEALTHY = register_event_kind(
    "incident.resolved_anyway", "{actor} resolved the incident while a threshold was exceeded: {broken}"
)
RESOLVED_WHILE_FIRING = register_event_kind(
    "incident.firing_alerts_overridden", "{actor} resolved the incident while alerts were still firing"
)
ENVIRONMENT_STILL_UNHEALTHY = register_event_kind(
    "incident.unhealthy_environment_accepted", "{environment} still exceeded a threshold: {breaches}"
)
RESOLVED = register_event_kind("incident.resolved", "{actor} resolved the incident", "stakeholder")
REOPENED = register_event_kind("incident.reopened", "{actor} reopened the incident", "stakeholder")
MERGED = register_event_kind("incident.merged", "{actor} merged this incident into {survivor}", "stakeholder")
DUPLICATE_ADDED = register_event_kind(
    "incident.duplicate_added", "{actor} merged {duplicate} into this incident{because}"
)


@dataclass(frozen=True)
class SeverityChangeDetails(EventDetails):
    """The details of `SEVERITY_CHANGED`."""

    before: str
    after: str


@dataclass(frozen=True)
class NoteDetails(EventDetails):
    """The details of the events about a note."""

    note: str = ""
