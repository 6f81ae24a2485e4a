"""Status update lifecycle: post an update to an audience and track when the next one is due."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.accounts.permissions import Principal
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text, clean_name
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.time_format import format_local_time
from apps.status_pages import events
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update, may_write_update
from apps.status_pages.updates import approval, fact_check
from apps.status_pages.updates.deadline import get_next_update_at
from apps.status_pages.updates.posting import lock_incident, publish_update
from apps.status_pages.updates.variables import fill_update
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event, Visibility

MAX_TEXT_LENGTH = 4000
MAX_SUBJECT_LENGTH = 200
MAX_CHANNEL_LENGTH = 80
DEDUPLICATION_WINDOW = timedelta(seconds=30)
NARROWEST_FIRST: list[str] = [Visibility.INTERNAL, Visibility.STAKEHOLDER, Visibility.PUBLIC]


@transaction.atomic
def post_to_audiences(
    incident: Incident, audiences: Collection[str], *, by: Principal, **fields: Any
) -> Update | ApprovalRequest:
    """Post one text to all of the audiences or to none, like `post_update`. Return the outcome for the widest.

    A public update also reaches stakeholders, so they get no copy. The team does, because it waits for no approval.
    """
    for audience in audiences:
        may_write_update(by, incident, audience).raise_if_denied()
    widest, has_team_copy = resolve_audiences(audiences)
    if has_team_copy:
        post_update(incident, by=by, audience=Visibility.INTERNAL, **fields)
    outcome = post_update(incident, by=by, audience=widest, has_team_copy=has_team_copy, **fields)
    if fields.get("data_loss_notice", "").strip():
        record_event(events.DATA_LOSS_UPDATE_WRITTEN, outcome, by=by, incident=incident)
    return outcome


def resolve_audiences(audiences: Collection[str]) -> tuple[str, bool]:
    """Return the widest audience, and whether the team gets a separate copy. Raises InvalidInputError."""
    if not audiences:
        raise InvalidInputError("Select an audience.", field="audience")
    widest = max(map(_validate_audience, audiences), key=NARROWEST_FIRST.index)
    return widest, Visibility.INTERNAL in audiences and widest != Visibility.INTERNAL


@transaction.atomic
def post_update(
    incident: Incident,
    *,
    by: Principal,
    audience: str,  # internal, stakeholder or public
    text: str,
    next_update_minutes: int | None = None,  # None for the default interval; NOT_SCHEDULED removes the deadline
    phase: str | None = None,  # see `select_phase`
    channel: str = "",  # a chat channel to post an internal update in as well
    subject: str = "",
    instructions: str = "",  # what readers need to do
    data_loss_notice: str = "",  # which data was lost; it outlasts the resolution
    has_team_copy: bool = False,  # the team has been sent the same text
) -> Update | ApprovalRequest:
    """Post a status update or, if a rule requires approval or `by` may not send updates, request approval instead.

    Repeating an update within `DEDUPLICATION_WINDOW` returns the existing one. An internal update does not change when
    the next update is due. Raises ForbiddenError or InvalidInputError.
    """
    lock_rules_shared(incident.organisation_id)  # blocks changes to the approval rules until commit
    incident = lock_incident(incident.pk, incident.organisation_id)
    may_write_update(by, incident, audience).raise_if_denied()
    audience = _validate_audience(audience)
    texts = {"text": text, "subject": subject, "instructions": instructions, "data_loss_notice": data_loss_notice}
    text, subject, instructions, data_loss_notice = fill_update(incident, audience, texts, by=by).values()
    text = clean_multiline_text(text, "text", limit=MAX_TEXT_LENGTH)
    subject = clean_multiline_text(" ".join(subject.split()), "subject", limit=MAX_SUBJECT_LENGTH, required=False)
    instructions = clean_multiline_text(instructions, "instructions", limit=MAX_TEXT_LENGTH, required=False)
    notice = clean_multiline_text(data_loss_notice, "data_loss_notice", limit=MAX_TEXT_LENGTH, required=False)
    fields: dict[str, str | bool] = {
        "audience": audience,
        "text": text,
        "subject": subject,
        "instructions": instructions,
        "data_loss_notice": notice,
        "phase": select_phase(incident, phase),
        "has_team_copy": has_team_copy,
    }
    if audience == Visibility.INTERNAL and channel.strip():
        may_post_update(by, incident).raise_if_denied()  # outsiders may read the channel
        fields["channel"] = clean_name(channel, "channel", limit=MAX_CHANNEL_LENGTH)
    fact_check.validate_text(incident, audience, text)
    for name, value in {"subject": subject, "instructions": instructions, "data_loss_notice": notice}.items():
        if value:
            fact_check.validate_text(incident, audience, value, field=name)

    unchanged = incident.updates.filter(instructions_withdrawn_at=None, data_loss_notice_withdrawn_at=None)
    duplicate = unchanged.filter(author_id=by.pk, created_at__gt=Now() - DEDUPLICATION_WINDOW, **fields).first()
    if duplicate:
        return duplicate
    get_next_update_at(incident, audience, next_update_minutes)  # rejects a bad interval before requesting approval
    if audience == Visibility.INTERNAL or may_post_update(by, incident):
        policy_decision = approval.get_required_approval(incident, audience, by=by)
    else:
        policy_decision = approval.get_sender_approval(incident, author=by)
    if policy_decision:
        return approval.request_approval(
            incident, fields, by=by, next_update_minutes=next_update_minutes, policy_decision=policy_decision
        )
    return publish_update(incident, fields, by=by, next_update_minutes=next_update_minutes)


def get_newly_overdue_incidents() -> QuerySet[Incident]:
    overdue_events = Event.objects.alias(time=corrected_time()).filter(
        incident=OuterRef("pk"), kind=events.UPDATE_OVERDUE.name, time__gte=OuterRef("next_update_at")
    )
    return Incident.objects.active().filter(~Exists(overdue_events), next_update_at__lt=Now())


@periodic_task("record overdue status updates", interval_seconds=10, due=[get_newly_overdue_incidents])
def record_overdue_updates() -> int:
    return sum(process_each(get_newly_overdue_incidents(), record_overdue))


@transaction.atomic
def record_overdue(incident: Incident) -> bool:
    """Record one event when the incident's next update is overdue. Return True if it was recorded now."""
    incidents = Incident.objects.select_for_update(no_key=True, skip_locked=True)
    locked_incident = incidents.filter(pk=incident.pk, next_update_at__lt=Now()).first()
    if locked_incident is None or locked_incident.next_update_at is None:
        return False
    overdue_events = Event.objects.alias(time=corrected_time()).filter(
        incident=locked_incident, kind=events.UPDATE_OVERDUE.name, time__gte=locked_incident.next_update_at
    )
    if overdue_events.exists():
        return False
    due_text = format_local_time(locked_incident.organisation, locked_incident.next_update_at)
    record_event(events.UPDATE_OVERDUE, locked_incident, by=SYSTEM, incident=locked_incident, promised=due_text)
    return True


def _validate_audience(audience: str) -> str:
    if audience not in Visibility.values:
        raise InvalidInputError("Audience must be internal, stakeholder or public.", field="audience")
    return audience


def select_phase(incident: Incident, phase: str | None) -> str:
    """Return an update's phase, by default the incident's state. An open incident is never announced as resolved."""
    if not phase or phase == IncidentState.RESOLVED:
        return incident.state
    if phase not in IncidentState.values:
        raise InvalidInputError(f"Phase must be one of: {', '.join(IncidentState.values)}.", field="phase")
    return phase
