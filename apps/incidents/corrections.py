"""Put right what was said of an incident when it was declared. What it said before stays in the record."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from django.db import transaction

from apps.incidents import events, facts
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event

CHECKED: Mapping[str, Callable[[Any], Any]] = {
    "title": facts.title,
    "summary": facts.summary,
    "started_at": facts.beginning,
    "affected_users_percent": facts.share_of_users,
    "externally_visible": bool,
}
CALLED = {
    "summary": "what is known",
    "started_at": "when it began",
    "affected_users_percent": "how many users are affected",
    "externally_visible": "whether it is visible from outside",
}


@transaction.atomic
def correct(incident: Incident, *, by: Any, **said: Any) -> Incident:
    """Say it in other words or numbers, also when it is over; whatever is not named stays. `said` are keys of CHECKED.

    The same again changes nothing, and nobody is mailed for a slip. Raises Forbidden or Unacceptable.
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    may_lead(by, incident).or_refuse()
    now = {name: CHECKED[name](value) for name, value in said.items()}
    before = {name: getattr(incident, name) for name, value in now.items() if getattr(incident, name) != value}
    if not before:
        return incident
    for name in before:
        setattr(incident, name, now[name])
    if "started_at" in before and incident.started_at > incident.declared_at:
        raise Unacceptable("It began before it was declared. Nothing was changed.", field="started_at")
    incident.save(update_fields=list(before))
    if before.pop("title", None):
        declared = Event.objects.of_incident(incident.pk).filter(kind=events.DECLARED.name).first()
        record(events.TITLE_CORRECTED, incident, by=by, incident=incident, revises=declared, title=incident.title)
    if before:
        changes = [f"{CALLED[name]}: {_in_words(now[name])} (before: {_in_words(old)})" for name, old in before.items()]
        record(events.FACTS_CORRECTED, incident, by=by, incident=incident, changes="; ".join(changes))
    return incident


def _in_words(value: Any) -> str:
    if isinstance(value, datetime):
        return f"{value.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:g} %" if isinstance(value, float) else f"“{value}”" if value else "nothing"
