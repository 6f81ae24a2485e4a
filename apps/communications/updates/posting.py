"""Put an update before its audience: the row, the promise of the next one, and its place in the record."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any
from uuid import UUID

from apps.accounts.scopes import place_of
from apps.approvals.models import Question
from apps.communications import events
from apps.communications.models import Update
from apps.incidents.commitments import Pledge
from apps.incidents.models import Incident
from apps.incidents.next_step import Promise, Reminder
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event, Visibility

WHOM = {
    Visibility.INTERNAL: "the team",
    Visibility.STAKEHOLDER: "stakeholders",
    Visibility.PUBLIC: "everybody",
}


LONGEST_PROMISE = 7 * 24 * 60  # minutes


def tell(
    incident: Incident, given: Mapping[str, str], *, by: Any, next_update_minutes: int | None,
    question: Question | None = None,
) -> Update:  # fmt: skip
    """Tell the audience of `given` (audience, phase, text) in the name of `by`. The caller holds the incident's row.

    `question` is what others agreed on; Postgres compares its words with these.
    """
    promised = promise(incident, next_update_minutes)
    update = Update.objects.create(
        organisation_id=incident.organisation_id,
        incident=incident,
        author_id=by.pk,
        next_update_at=promised,
        question=question,
        **given,
    )
    if update.audience != Visibility.INTERNAL:  # what the team is promised is no promise to those outside
        incident.next_update_at = promised
        incident.save(update_fields=["next_update_at"])
    record(
        events.POSTED,
        update,
        by=by,
        incident=incident,
        visibility=update.audience,
        whom=WHOM[Visibility(update.audience)],
        text=update.text,
        next_update_at=promised,
    )
    return update


def put_right(held: Update, text: str, *, by: Any, question: Question | None = None) -> Update:
    """Write the corrected words. The caller holds the rows, and others have agreed where they must.

    What outsiders read of the record leaves out the entry that this one takes the place of.
    """
    before = Event.objects.filter(organisation_id=held.organisation_id, subject_kind="update", subject_id=str(held.pk))
    told = before.filter(kind__in=(events.POSTED.name, events.UPDATE_CORRECTED.name)).order_by("-seq").first()
    held.text, held.question, held.corrected_at = text, question, database_now()
    held.save(update_fields=["text", "question", "corrected_at"])
    record(
        events.UPDATE_CORRECTED, held, by=by, incident=held.incident_id, visibility=held.audience, revises=told,
        whom=WHOM[Visibility(held.audience)], text=text,
    )  # fmt: skip
    return held


def promise(incident: Incident, minutes: int | None) -> Any:
    """Return when the next update is promised. Raises Unacceptable for a length that nobody can mean."""
    if minutes is None:
        return None
    if not 1 <= minutes <= LONGEST_PROMISE:
        raise Unacceptable(
            f"Promise the next update in 1 to {LONGEST_PROMISE} minutes, or leave it out.",
            field="next_update_minutes",
        )
    if incident.state == IncidentState.RESOLVED:
        raise Unacceptable(
            "The incident is resolved, so no next update is due. Leave it out.", field="next_update_minutes"
        )
    return database_now() + timedelta(minutes=minutes)


def hold(incident_id: UUID, organisation_id: UUID) -> Incident:
    """Return the incident with its row locked: words about it are told one after the other."""
    return Incident.objects.select_for_update(no_key=True).get(pk=incident_id, organisation_id=organisation_id)


def pledges(incident: Incident) -> Iterable[Pledge]:
    """Yield each promise of another update, kept by the next words to those outside."""
    told = list(incident.updates.exclude(audience=Visibility.INTERNAL).select_related("author").order_by("created_at"))
    for place, update in enumerate(told):
        if update.next_update_at:
            yield _promised(incident, update, next(iter(told[place + 1 :]), None))


def _promised(incident: Incident, update: Update, after: Update | None) -> Pledge:
    """Return the promise that one update made; `after` is the next one."""
    due = update.next_update_at
    what, owner = f"Another update by {due:%H:%M} UTC", update.author.name if update.author else ""
    if after:
        return Pledge(what, owner, due, after.created_at, after.text, f"{incident.status_url}#update-{after.pk}")
    proof = "The incident was resolved" if incident.resolved_at else ""
    return Pledge(what, owner, due, incident.resolved_at, proof, f"{incident.get_absolute_url()}#update")


def next_updates(organisation_id: UUID) -> list[Promise]:
    """Return the updates that are promised, the earliest first."""
    rows = Incident.objects.active().filter(organisation_id=organisation_id, next_update_at__isnull=False)
    return [
        Promise(
            f"Next update: {incident.title}",
            incident.next_update_at,
            incident.reference,
            f"{incident.get_absolute_url()}#update",
            place_of(incident),
        )
        for incident in rows.order_by("next_update_at")
        if incident.next_update_at
    ]


def nobody_told(incident: Incident) -> Reminder | None:
    """Remind of stakeholders while nobody outside the team has been told anything."""
    if incident.updates.exclude(audience=Visibility.INTERNAL).exists():
        return None
    return Reminder("Stakeholders have not been told yet.", f"{incident.get_absolute_url()}#update", "Post an update")


# Whoever is closer reads also what is told to those further away.
HEARS = {
    Visibility.INTERNAL: (Visibility.INTERNAL, Visibility.STAKEHOLDER, Visibility.PUBLIC),
    Visibility.STAKEHOLDER: (Visibility.STAKEHOLDER, Visibility.PUBLIC),
    Visibility.PUBLIC: (Visibility.PUBLIC,),
}
