"""Incident lifecycle actions. Each locks the incident, checks permissions, updates it and writes an audit event."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models import OuterRef, Q, QuerySet, Subquery

from apps.accounts.models import Person
from apps.accounts.permissions import Actor, Principal, Visibility, get_internal_visibility, get_scope, get_visibility
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.hooks import RequiredHook
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Deployment
from apps.deployments.services import require_active
from apps.incidents import events
from apps.incidents.causes import is_named_for_present_failure, release_evidence
from apps.incidents.follow_ups import next_step
from apps.incidents.follow_ups.commitments import list_open_follow_ups, list_open_titles
from apps.incidents.impact import environment_status, impact_history, recovery, scope
from apps.incidents.impact.reassessments import retain_assessment, retain_on_resolution
from apps.incidents.impact.reports import record_report
from apps.incidents.lifecycle import terms
from apps.incidents.lifecycle.corrections import format_value
from apps.incidents.lifecycle.fields import (
    MAX_TEXT_LENGTH,
    clean_resolved_at,
    format_reason_suffix,
    validate_period,
)
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead, may_reassess, may_resolve
from apps.incidents.states import IncidentState, transition
from apps.timeline.audit_log import SYSTEM, DetailValue, System, record_event
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event
from rollback_portal.text import format_count, join_names

InstructionWithdrawer = Callable[[Incident, Actor, Collection[UUID]], None]
_instruction_withdrawer: RequiredHook[InstructionWithdrawer] = RequiredHook("instruction withdrawer")


def register_instruction_withdrawer(withdraw: InstructionWithdrawer) -> None:
    """Register `withdraw(incident, by, kept_update_ids)`, which runs in the resolution's transaction."""
    _instruction_withdrawer.set(withdraw)


def get_pending_handovers() -> QuerySet[Incident]:
    """Return the open incidents whose commander was assigned by someone else and has not accepted yet."""
    kinds = [events.COMMAND_ASSIGNED.name, events.COMMAND_TAKEN.name]
    changes = Event.objects.filter(incident=OuterRef("pk"), kind__in=kinds).order_by("-seq", "-pk")
    incidents = Incident.objects.active().alias(last_change=Subquery(changes.values("kind")[:1]))
    return incidents.filter(commander__isnull=False, last_change=events.COMMAND_ASSIGNED.name)


@transaction.atomic
def take_command(incident: Incident, *, by: Person, if_unassigned: bool = False) -> Incident:
    """Take command, or accept a handover. Idempotent. With `if_unassigned`, another commander stays in command."""
    incident = _lock_active(incident)
    may_lead(by, incident).raise_if_denied()
    if incident.commander_id == by.pk:
        if not get_pending_handovers().filter(pk=incident.pk).exists():
            return incident
    elif if_unassigned and incident.commander_id:
        return incident
    incident.commander = by
    incident.save(update_fields=["commander"])
    record_event(events.COMMAND_TAKEN, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def assign_command(incident: Incident, *, by: Principal, commander: Person) -> Incident:
    """Set the incident commander, even after the incident is resolved.

    Raises `ForbiddenError`, or `InvalidInputError` if `commander` may not lead it.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    if not (commander.active and may_lead(commander, incident)):
        raise InvalidInputError(
            f"{commander.name} does not have permission to be incident commander. Select someone else, or ask an "
            "administrator to give them access.",
            field="commander",
        )
    if incident.commander_id != commander.pk:
        incident.commander = commander
        incident.save(update_fields=["commander"])
        event_kind = events.COMMAND_TAKEN if by == commander else events.COMMAND_ASSIGNED
        record_event(event_kind, incident, by=by, incident=incident, name=commander.name)
    return incident


@transaction.atomic
def change_severity(
    incident: Incident, *, by: Actor, severity: str, reason: str = "", judged_with: Sequence[Person] = ()
) -> Incident:
    """Set the severity, even on a resolved incident. `judged_with` lists the people who assessed it with `by`.

    Raises `InvalidInputError` for an unknown severity.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    old_severity = incident.severity
    new_severity = terms.parse_severity(incident.organisation_id, severity)
    assessor_names = sorted({person.name for person in judged_with if person.pk != by.pk})
    assessor_suffix = ""
    if assessor_names:
        assessor_suffix = ", together with " + join_names(assessor_names, "and")
    # "together" and "because" are fragments of the event's message.
    details: dict[str, DetailValue] = {
        "together": assessor_suffix,
        "judged_with": assessor_names,
        "because": format_reason_suffix(reason),
    }
    if new_severity > old_severity:  # P0 is most severe
        retain_assessment(incident, by=by)
    # If an AI assistant declared the incident, approval rules use `fallback_severity` until a person sets the severity.
    confirms_declaration = incident.needs_confirmation
    if confirms_declaration:
        may_reassess(by, incident).raise_if_denied()
        incident.fallback_severity = ""
        incident.save(update_fields=["fallback_severity"])
        record_report(incident)
    if old_severity == new_severity:
        if assessor_names or confirms_declaration:
            record_event(events.SEVERITY_CONFIRMED, incident, details, by=by, incident=incident, severity=new_severity)
        return incident
    may_reassess(by, incident).raise_if_denied()  # like a confirmation, a change affects who must approve rollbacks
    if not incident.resolved_at:
        impact_history.checkpoint(incident)  # so that the new severity applies only from now on
    incident.severity = new_severity
    incident.save(update_fields=["severity"])
    record_report(incident)
    if incident.resolved_at:  # apply it retroactively, except to environments whose impact was set explicitly
        environment_ids = [row.environment_id for row in scope.list_affected_environments(incident) if not row.impact]
        impact_history.correct_impact(incident, environment_ids)
    record_event(
        events.SEVERITY_CHANGED, incident, details, by=by, incident=incident, before=old_severity, after=new_severity
    )
    return incident


@transaction.atomic
def set_privacy_risk(incident: Incident, *, by: Principal, at_risk: bool, reason: str = "") -> Incident:
    """Set whether personal data or compliance is at risk, which can change who must approve a rollback."""
    incident = _lock_active(incident)
    may_lead(by, incident).raise_if_denied()
    if incident.privacy_at_risk == at_risk:
        return incident
    may_reassess(by, incident).raise_if_denied()  # also needs permission wherever a rollback is unfinished
    if not at_risk:
        retain_assessment(incident, by=by)
    incident.privacy_at_risk = at_risk
    incident.save(update_fields=["privacy_at_risk"])
    record_report(incident)
    risk_label = "at risk" if at_risk else "not at risk"
    reason_suffix = format_reason_suffix(reason)
    record_event(events.PRIVACY_ASSESSED, incident, by=by, incident=incident, whether=risk_label, because=reason_suffix)
    return incident


@transaction.atomic
def identify(
    incident: Incident, *, by: Principal, suspect: Deployment | None = None, reason: str = "", no_release: bool = False
) -> Incident:
    """Mark the incident's cause as identified.

    Pass `suspect` to blame a release, or `no_release=True` to record that none caused it, clearing earlier suspects.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    if suspect and suspect.environment_id not in scope.get_environment_ids(incident):
        raise InvalidInputError("This release was never deployed to an affected environment.", field="suspect")
    cleared_suspects = _list_clearable_suspects(incident, by) if no_release else []
    changes_suspects = suspect or cleared_suspects
    if not changes_suspects:
        _lock_active(incident)  # raises for a resolved incident, on which only the suspects can be corrected

    for release in cleared_suspects:
        _record_suspect_event(events.SUSPECT_CLEARED, incident, release, by, reason)
    if incident.suspect in cleared_suspects:
        incident.suspect = None
    if suspect and (suspect.pk != incident.suspect_id or not is_named_for_present_failure(incident)):
        incident.suspect = suspect
        _record_suspect_event(events.SUSPECTED, incident, suspect, by, reason)

    if incident.state == IncidentState.MONITORING:  # the fix did not work
        recovery.withdraw_inferred(incident)
    if incident.state in (IncidentState.INVESTIGATING, IncidentState.MONITORING):
        transition(incident, IncidentState.IDENTIFIED)
        record_event(events.IDENTIFIED, incident, by=by, incident=incident)
    incident.save(update_fields=["suspect", "state"])
    return incident


@transaction.atomic
def start_recovery(incident: Incident, *, by: Person | System = SYSTEM) -> Incident:
    """Move the incident to ROLLING_BACK. Called in the transaction that starts the rollback. Idempotent."""
    incident = scope.lock_incident(incident)
    if incident.state != IncidentState.ROLLING_BACK:
        transition(incident, IncidentState.ROLLING_BACK)
        incident.save(update_fields=["state"])
        record_event(events.RECOVERY_STARTED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def halt_recovery(incident: Incident, *, reason: str, by: Person | System = SYSTEM) -> Incident:
    """Return the incident to its earlier diagnosis after its rollback failed, was cancelled or was undone."""
    incident = scope.lock_incident(incident)
    if incident.state == IncidentState.ROLLING_BACK:
        transition(
            incident, IncidentState.IDENTIFIED if _is_cause_identified(incident) else IncidentState.INVESTIGATING
        )
        incident.save(update_fields=["state"])
        record_event(events.RECOVERY_HALTED, incident, by=by, incident=incident, reason=reason)
    return incident


def _is_cause_identified(incident: Incident) -> bool:
    """Return whether someone identified the cause of the present failure. Starting a rollback does not."""
    diagnoses = [events.IDENTIFIED.name, events.SUSPECTED.name]
    setbacks = [events.INVESTIGATION_RESUMED.name, events.FAILURE_DETECTED.name, events.REOPENED.name]
    latest = incident.events.filter(kind__in=diagnoses + setbacks).newest_first().first()
    return latest is not None and latest.kind in diagnoses


@transaction.atomic
def start_monitoring(incident: Incident, *, by: Person | System = SYSTEM) -> Incident:
    """Move the incident to MONITORING after its rollback succeeded."""
    incident = scope.lock_incident(incident)
    if incident.state == IncidentState.ROLLING_BACK:
        transition(incident, IncidentState.MONITORING)
        incident.save(update_fields=["state"])
        record_event(events.MONITORING_STARTED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def monitor_fix(incident: Incident, *, by: Person | System = SYSTEM) -> Incident:
    """Move the incident to MONITORING after a roll-forward succeeded, unless a rollback has already moved it on."""
    incident = scope.lock_incident(incident)
    if incident.state not in {IncidentState.INVESTIGATING, IncidentState.IDENTIFIED}:
        return incident
    transition(incident, IncidentState.ROLLING_BACK)  # the only state from which it can reach MONITORING
    incident.save(update_fields=["state"])
    return start_monitoring(incident, by=by)


@transaction.atomic
def resolve(
    incident: Incident,
    *,
    by: Actor,
    note: str = "",
    anyway: bool = False,
    resolved_at: datetime | None = None,
    keep_instructions: bool = False,
    kept_update_ids: Collection[UUID] = (),
) -> Incident:
    """Resolve the incident as of `resolved_at`, by default now. Stakeholders see the resolution; the note is internal.

    Withdraws the instructions of its updates, unless `keep_instructions` keeps all or `kept_update_ids` keeps some.

    Raises `ApplicationError` while a rollback is running, or while a temporary measure that it enabled is still on.
    Also raises it for a breached health threshold or a firing alert, unless `anyway` is set; that override is audited.
    """
    incident = recovery.record_health(incident, is_resolving=True)  # also locks it
    may_resolve(by, incident).raise_if_denied()
    ended_at = clean_resolved_at(resolved_at)
    if resolved_at is None:  # the incident starts in the future if the clock has been set back
        ended_at = max(ended_at, incident.started_at)
    validate_period(incident.started_at, ended_at)
    if blocker := next_step.get_resolution_block_reason(incident):
        raise ApplicationError(blocker, code="still_on", state=incident.state)

    breaches = environment_status.describe_breaches(incident, get_visibility(by))
    firing_alerts = ""
    if not incident.resolved_at:
        firing_alerts = environment_status.describe_firing_alerts(incident, get_visibility(by))
    problems = ". ".join(description for description in (breaches, firing_alerts) if description)
    if problems and not anyway:
        raise ApplicationError(
            f"{problems}. {incident.reference} was not resolved. Continue mitigation, or confirm to resolve anyway.",
            code="limit_broken" if breaches else "alert_firing",
            state=incident.state,
            broken=breaches,
            firing=firing_alerts,
            confirm="anyway",  # the parameter that overrides this error
        )

    retain_on_resolution(incident, by=by)
    transition(incident, IncidentState.RESOLVED)
    incident.resolved_at = ended_at
    incident.marked_resolved_at = database_now()
    incident.next_update_at = None
    incident.rto_minutes = incident.service.rto_minutes
    incident.save(update_fields=["state", "resolved_at", "marked_resolved_at", "next_update_at", "rto_minutes"])
    record_report(incident)

    note = clean_multiline_text(note, "note", limit=MAX_TEXT_LENGTH, required=False)
    if note:
        record_event(events.NOTE_ADDED, incident, by=by, incident=incident, note=note)
    if breaches:
        _record_breaches(incident, by=by)
    if firing_alerts:
        record_event(events.RESOLVED_WHILE_FIRING, incident, by=by, incident=incident)
    if not keep_instructions:
        _instruction_withdrawer.get()(incident, by, kept_update_ids)
    record_event(events.RESOLVED, incident, by=by, incident=incident)
    if resolved_at:  # an explicit end time differs from the event's timestamp, so log it separately
        record_end_time(incident, by=by)
    return incident


@transaction.atomic
def reopen(incident: Incident, *, by: Actor, reason: str) -> Incident:
    """Reopen a resolved incident as the same incident. The reason is internal. Instructions stay withdrawn.

    Raises `ForbiddenError`, `InvalidInputError` without a reason, or `ApplicationError`.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    reason = clean_multiline_text(reason, "reason", limit=MAX_TEXT_LENGTH)
    if incident.state != IncidentState.RESOLVED:
        raise ApplicationError(f"{incident.reference} is already open. Nothing was changed.", state=incident.state)
    for environment in scope.get_environments(incident):
        require_active(environment)

    impact_history.checkpoint(incident)  # stores the impact up to the resolution, before that time is cleared
    transition(incident, IncidentState.INVESTIGATING)
    incident.resolved_at = incident.closed_at = incident.rto_minutes = None
    incident.save(update_fields=["state", "resolved_at", "closed_at", "rto_minutes"])
    incident.retained_assessments.in_force().update(expires_at=None)  # or resolving would have confirmed its changes
    recovery.withdraw_on_reopening(incident)
    record_report(incident)
    record_event(events.NOTE_ADDED, incident, by=by, incident=incident, note=reason)
    record_event(events.REOPENED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def close(incident: Incident, *, by: Principal, reason: str = "") -> Incident:
    """Close a resolved incident. With open follow-ups it needs a reason, which is logged along with them.

    Idempotent. Raises `ForbiddenError`, or `ApplicationError` listing the open follow-ups.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    if incident.closed_at:
        return incident
    if incident.state != IncidentState.RESOLVED:
        raise ApplicationError("Resolve the incident before closing it. Nothing was changed.", state=incident.state)
    open_count = len(list_open_follow_ups(incident))
    reason = clean_multiline_text(reason, "reason", limit=MAX_TEXT_LENGTH, required=False)
    if open_count and not reason:
        visible_titles = list_open_titles(incident, get_internal_visibility(by))
        examples = visible_titles[:3]
        if open_count > len(visible_titles):
            examples.append(f"{open_count - len(visible_titles)} that you cannot access")
        subject = format_count(open_count, "follow-up is", "follow-ups are")
        raise ApplicationError(
            f"{subject} still open: {'; '.join(examples)}. The incident was not closed. "
            "Complete the follow-ups or enter a reason.",
            code="promises_open",
            open=visible_titles,
        )
    incident.closed_at = database_now()
    incident.save(update_fields=["closed_at"])
    reason_suffix = f": {reason}" if reason else ""
    # A reader of the event may have access to the primary environment only.
    primary_only = Visibility(environments=frozenset({incident.environment_id}))
    record_event(
        events.CLOSED,
        incident,
        by=by,
        incident=incident,
        because=reason_suffix,
        left_open=list_open_titles(incident, primary_only),
        left_open_count=open_count,
    )
    return incident


def _record_breaches(incident: Incident, *, by: Actor) -> None:
    """Record in the audit log which health thresholds were still breached when the incident was resolved.

    Each additional environment gets a separate event, so that it can be hidden from users without access to it.
    """
    environment_healths = environment_status.list_health(incident)
    primary_only = Visibility(environments=frozenset({incident.environment_id}))
    primary_breaches = environment_status.combine_health(environment_healths, primary_only).text
    record_event(events.RESOLVED_WHILE_UNHEALTHY, incident, by=by, incident=incident, broken=primary_breaches)
    _primary_health, *additional_healths = environment_healths
    for environment, health in additional_healths:
        if health.exceeds_threshold:
            details = {"environment": str(environment), "breaches": health.text}
            record_event(events.ENVIRONMENT_STILL_UNHEALTHY, environment, details, by=by, incident=incident)


def record_end_time(incident: Incident, *, by: Actor) -> None:
    """Log an end time that was entered, because it differs from the time of the resolution's event."""
    changes = f"the end time to {format_value(incident.resolved_at)}"
    record_event(events.FACTS_CORRECTED, incident, by=by, incident=incident, changes=changes)


def _list_clearable_suspects(incident: Incident, person: Principal) -> list[Deployment]:
    """Return the releases blamed for the incident or its merged duplicates, or [] if the person cannot see them all.

    It is all or nothing because clearing one suspect also withdraws those of every duplicate.
    """
    duplicates = release_evidence.get_causes().filter(merged_into=incident)
    suspects = list(Deployment.objects.filter(Q(pk=incident.suspect_id) | Q(pk__in=duplicates.values("suspect"))))
    visibility = get_visibility(person)
    can_see_all = all(visibility.includes(get_scope(suspect)) for suspect in suspects)
    return suspects if can_see_all else []


def _record_suspect_event(kind: EventKind, incident: Incident, suspect: Deployment, by: Principal, reason: str) -> None:
    """Record a change of suspect. If it is in an additional environment, only viewers of that one see the event."""
    subject = incident if suspect.environment_id == incident.environment_id else suspect.environment
    reason_suffix = format_reason_suffix(reason)
    record_event(kind, subject, by=by, incident=incident, release=suspect.version, because=reason_suffix)


def _lock_active(incident: Incident) -> Incident:
    incident = scope.lock_incident(incident)
    if incident.state == IncidentState.RESOLVED:
        raise ApplicationError("This incident is already resolved. Nothing was changed.", state=incident.state)
    return incident
