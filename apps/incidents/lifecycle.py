"""What people do to an incident, in the order of its life. Each verb locks, asks, changes and records."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from django.db import connection, transaction

from apps.accounts import form_posts
from apps.accounts.models import Organisation, Person
from apps.approvals.rules.seats import listed
from apps.deployments.models import Deployment, Environment, Part, Service
from apps.incidents import events, facts, health, next_step, terms
from apps.incidents.affected import mark_affected
from apps.incidents.commitments import open_pledges
from apps.incidents.models import Client, Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.incidents.plain_text import plain
from apps.incidents.states import IncidentState, move
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable


@transaction.atomic
def declare(
    organisation: Organisation,
    *,
    by: Any,
    title: str,
    severity: str,
    service: Service,
    environment: Environment,
    summary: str = "",
    started_at: datetime | None = None,
    externally_visible: bool = False,
    affected_users_percent: float | None = None,
    detected: bool = False,
    privacy_at_risk: bool = False,
    parts: Sequence[Part] = (),
    clients: Sequence[Client] = (),
) -> Incident:
    """Say that something is wrong, by a Person or SYSTEM. The title is what stakeholders read; the summary is internal.

    `started_at` is now when absent; `detected`: a signal says so, at most once at a time in an environment. `parts` and
    `clients` are what it touches. Raises Forbidden or Unacceptable.
    """
    may_declare(by, environment).or_refuse()
    _refuse_foreign_place(organisation, service, environment)
    incident = Incident.objects.create(
        organisation=organisation,
        number=_next_number(organisation),
        title=facts.title(title),
        severity=terms.severity_named(organisation.pk, severity),
        service=service,
        environment=environment,
        summary=facts.summary(summary),
        started_at=facts.beginning(started_at),
        externally_visible=externally_visible,
        affected_users_percent=facts.share_of_users(affected_users_percent),
        privacy_at_risk=privacy_at_risk,
        declared_by_id=by.pk,
        commander_id=by.pk,
        detected=detected,
    )
    record(events.DECLARED, incident, by=by, incident=incident, severity=incident.severity, title=incident.title)
    if parts or clients:
        mark_affected(incident, by=by, parts=parts, clients=clients)
    return incident


@transaction.atomic
def declare_once(organisation: Organisation, *, by: Person, **said: Any) -> Incident:
    """Declare what a form says. The same within seconds is a button that was pressed twice, and one incident."""
    rows = Incident.objects.active().filter(declared_by=by, declared_at__gt=form_posts.hold(by))
    same = rows.filter(environment=said["environment"], title=facts.title(said["title"]), severity=said["severity"])
    return same.first() or declare(organisation, by=by, **said)


@transaction.atomic
def take_command(incident: Incident, *, by: Person) -> Incident:
    """Lead the incident from now on. Repeating it changes nothing."""
    incident = _lock_active(incident)
    may_lead(by, incident).or_refuse()
    if incident.commander_id == by.pk:
        return incident
    incident.commander = by
    incident.save(update_fields=["commander"])
    record(events.COMMAND_TAKEN, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def give_command(incident: Incident, *, by: Any, to: Person) -> Incident:
    """Say who leads the incident, or led it. Raises Forbidden, or Unacceptable where `to` may not lead it."""
    incident = _lock(incident)
    may_lead(by, incident).or_refuse()
    if not (to.active and may_lead(to, incident)):
        raise Unacceptable(f"{to.name} may not lead this incident. Nothing was changed.", field="commander")
    if incident.commander_id != to.pk:
        incident.commander = to
        incident.save(update_fields=["commander"])
        what = events.COMMAND_TAKEN if by == to else events.COMMAND_GIVEN
        record(what, incident, by=by, incident=incident, name=to.name)
    return incident


@transaction.atomic
def change_severity(
    incident: Incident, *, by: Any, severity: str, reason: str = "", judged_with: Sequence[Person] = ()
) -> Incident:  # fmt: skip
    """Say how bad it is, or was, why, and who judged it together with `by`. Raises Unacceptable for an unknown one.

    Where it stays as it is, the record only keeps who judged it.
    """
    incident = _lock(incident)
    may_lead(by, incident).or_refuse()
    before, after = incident.severity, terms.severity_named(incident.organisation_id, severity)
    names = sorted({person.name for person in judged_with if person.pk != by.pk})
    said: dict[str, Any] = {
        "together": f", together with {listed(names, 'and')}" if names else "",
        "judged_with": names, "because": facts.because(reason),
    }  # fmt: skip
    if before == after:
        if names:
            record(events.SEVERITY_CONFIRMED, incident, by=by, incident=incident, severity=after, **said)
        return incident
    incident.severity = after
    incident.save(update_fields=["severity"])
    record(
        events.SEVERITY_CHANGED,
        incident,
        by=by,
        incident=incident,
        before=before,
        after=after,
        **said,
    )
    return incident


@transaction.atomic
def judge_privacy(incident: Incident, *, by: Person, at_risk: bool, reason: str = "") -> Incident:
    """Say whether personal data or compliance is at risk, on which may depend who must agree to a rollback."""
    incident = _lock_active(incident)
    may_lead(by, incident).or_refuse()
    if incident.privacy_at_risk == at_risk:
        return incident
    incident.privacy_at_risk = at_risk
    incident.save(update_fields=["privacy_at_risk"])
    whether = "at risk" if at_risk else "not at risk after all"
    record(events.PRIVACY_JUDGED, incident, by=by, incident=incident, whether=whether, because=facts.because(reason))
    return incident


@transaction.atomic
def identify(incident: Incident, *, by: Person, suspect: Deployment | None = None, reason: str = "") -> Incident:
    """Say that the cause is known, and which release it is. Another one can be named later, also when it is over."""
    incident = _lock(incident) if suspect else _lock_active(incident)
    may_lead(by, incident).or_refuse()
    if suspect and suspect.environment_id != incident.environment_id:
        raise Unacceptable("That release was never in the environment of this incident.", field="suspect")
    if suspect and suspect.pk != incident.suspect_id:
        incident.suspect = suspect
        record(
            events.SUSPECTED,
            incident,
            by=by,
            incident=incident,
            release=suspect.version,
            because=facts.because(reason),
        )
    if incident.state in (IncidentState.INVESTIGATING, IncidentState.MONITORING):
        move(incident, IncidentState.IDENTIFIED)
        record(events.IDENTIFIED, incident, by=by, incident=incident)
    incident.save(update_fields=["suspect", "state"])
    return incident


@transaction.atomic
def begin_recovery(incident: Incident, *, by: Any = SYSTEM) -> Incident:
    """Say that a rollback has started. Called inside the transaction that starts it; repeating it changes nothing."""
    incident = _lock(incident)
    if incident.state == IncidentState.ROLLING_BACK:
        return incident
    move(incident, IncidentState.ROLLING_BACK)
    incident.save(update_fields=["state"])
    record(events.RECOVERY_BEGUN, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def halt_recovery(incident: Incident, *, reason: str, by: Any = SYSTEM) -> Incident:
    """Say that the rollback ended without bringing the service back (failed, cancelled): a person must decide anew."""
    incident = _lock(incident)
    if incident.state != IncidentState.ROLLING_BACK:
        return incident
    move(incident, IncidentState.IDENTIFIED)
    incident.save(update_fields=["state"])
    record(events.RECOVERY_HALTED, incident, by=by, incident=incident, reason=reason)
    return incident


@transaction.atomic
def monitor(incident: Incident, *, by: Any = SYSTEM) -> Incident:
    """Say that the rollback succeeded and the service is watched before it is called solved."""
    incident = _lock(incident)
    if incident.state != IncidentState.ROLLING_BACK:
        return incident
    move(incident, IncidentState.MONITORING)
    incident.save(update_fields=["state"])
    record(events.MONITORED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def resolve(incident: Incident, *, by: Person, note: str = "", anyway: bool = False) -> Incident:
    """Say that it is over. The note stays inside; stakeholders read that it is resolved.

    Raises Refused while a rollback runs, while something is on that it has turned on, and, unless it is resolved
    `anyway`, while a limit of its environment is broken. With it the record keeps the number.
    """
    incident = _lock(incident)
    may_lead(by, incident).or_refuse()
    if because := next_step.why_open(incident):
        raise Refused(because, code="still_on", state=incident.state)
    broken = health.broken_limits(incident.environment)
    if broken and not anyway:
        raise Refused(
            f"{broken}. {incident.reference} was not resolved. Confirm that you resolve it anyway, or go on repairing.",
            code="limit_broken", state=incident.state, broken=broken, confirm="anyway",
        )  # fmt: skip
    move(incident, IncidentState.RESOLVED)
    incident.resolved_at = database_now()
    incident.next_update_at = None
    incident.save(update_fields=["state", "resolved_at", "next_update_at"])
    if note := plain(note, "note", limit=facts.TEXT_LIMIT, required=False):
        record(events.NOTED, incident, by=by, incident=incident, note=note)
    if broken:
        record(events.RESOLVED_ANYWAY, incident, by=by, incident=incident, broken=broken)
    record(events.RESOLVED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def reopen(incident: Incident, *, by: Any, reason: str) -> Incident:
    """Say that it is not over after all: it goes on as the same incident. The reason stays inside.

    Raises Forbidden, Unacceptable without a reason, or Refused.
    """
    incident = _lock(incident)
    may_lead(by, incident).or_refuse()
    reason = plain(reason, "reason", limit=facts.TEXT_LIMIT)
    if incident.state != IncidentState.RESOLVED:
        raise Refused(f"{incident.reference} is open already. Nothing was changed.", state=incident.state)
    others = Incident.objects.active().filter(environment=incident.environment_id, detected=True)
    if incident.detected and (other := others.first()):
        raise Refused(
            f"{other.reference} is open there and goes on with what was measured. Nothing was changed. Use that one.",
            state=incident.state,
        )
    move(incident, IncidentState.INVESTIGATING)
    incident.resolved_at = incident.closed_at = None
    incident.save(update_fields=["state", "resolved_at", "closed_at"])
    record(events.NOTED, incident, by=by, incident=incident, note=reason)
    record(events.REOPENED, incident, by=by, incident=incident)
    return incident


@transaction.atomic
def close(incident: Incident, *, by: Person, reason: str = "") -> Incident:
    """Say that nothing is left to do. Over open promises only with a reason, which is recorded with them.

    Raises Forbidden, or Refused naming what is open; closing twice changes nothing.
    """
    incident = _lock(incident)
    may_lead(by, incident).or_refuse()
    if incident.closed_at:
        return incident
    if incident.state != IncidentState.RESOLVED:
        raise Refused("This incident is not resolved yet. Nothing was changed. Resolve it first.", state=incident.state)
    left = [pledge.what for pledge in open_pledges(incident)]
    reason = plain(reason, "reason", limit=facts.TEXT_LIMIT, required=False)
    if left and not reason:
        raise Refused(
            f"{len(left)} {'task is' if len(left) == 1 else 'tasks are'} still open: {'; '.join(left[:3])}. "
            "The incident was not closed. Complete them or give a reason.",
            code="promises_open", open=left,
        )  # fmt: skip
    incident.closed_at = database_now()
    incident.save(update_fields=["closed_at"])
    record(events.CLOSED, incident, by=by, incident=incident, because=f": {reason}" if reason else "", left_open=left)
    return incident


def _lock(incident: Incident) -> Incident:
    return Incident.objects.select_for_update(no_key=True).get(pk=incident.pk, organisation_id=incident.organisation_id)


def _lock_active(incident: Incident) -> Incident:
    incident = _lock(incident)
    if incident.state == IncidentState.RESOLVED:
        raise Refused("This incident is resolved. Nothing was changed.", state=incident.state)
    return incident


def _next_number(organisation: Organisation) -> int:
    """Count one further. The lock ends with the transaction, so a number is neither given twice nor lost."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [f"incident-number:{organisation.pk}"])
    newest = Incident.objects.filter(organisation=organisation).order_by("-number").values_list("number", flat=True)
    return (newest.first() or 0) + 1


def _refuse_foreign_place(organisation: Organisation, service: Service, environment: Environment) -> None:
    if service.organisation_id != organisation.pk or environment.service_id != service.pk:
        raise Unacceptable(
            "There is no such service and environment here.", field="environment", code="unknown_reference"
        )
