"""Keeps a title that the portal wrote in line with the incident's present failure."""

from __future__ import annotations

from collections.abc import Collection

from django.db import transaction
from django.utils.text import Truncator

from apps.incidents import events
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import scope
from apps.incidents.lifecycle.fields import clean_summary, clean_title
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import list_corrected

GENERATED_TITLE_DETAILS = {"title_source": "portal"}  # in the event that set the title
MAX_TITLE_LENGTH = 200
MAX_SUMMARY_LENGTH = 2000


@transaction.atomic
def retitle(
    incident: Incident,
    *,
    title: str,
    summary: str,
    names_release: bool,
    problem: str = "",
    ended_problems: Collection[str] = (),
) -> Incident:
    """Describe a later failure of the primary environment, unless a person wrote the title. Idempotent.

    A failure is described once, so that its symptoms do not take turns. That title gives way only to one that
    `names_release`, or if the kind of `problem` that it described is among the `ended_problems`.
    """
    incident = scope.lock_incident(incident)
    failure, title = get_present_failure(incident), clean_title(Truncator(title).chars(MAX_TITLE_LENGTH))
    if failure.is_first or incident.resolved_at or incident.title == title:
        return incident
    kinds = (events.DECLARED.name, events.TITLE_CORRECTED.name)
    last_titling = list_corrected(incident.events.filter(kind__in=kinds).newest_first())[0]
    is_generated = GENERATED_TITLE_DETAILS.items() <= last_titling.details.items()
    has_ended = events.TitleDetails.parse(last_titling.details).problem in ended_problems
    is_current = last_titling.occurred_at >= failure.detected_at and not has_ended
    if not is_generated or (is_current and not names_release):
        return incident
    incident.title = title
    edits = incident.events.filter(kind=events.FACTS_CORRECTED.name).exclude(actor=None, actor_name=SYSTEM.name)
    if not edits.exists():  # an edit's event does not say whether it included the summary
        incident.summary = clean_summary(Truncator(summary).chars(MAX_SUMMARY_LENGTH))
    incident.save(update_fields=["title", "summary"])
    # Unlike a correction, it does not revise the declaration, which was true of the first failure.
    details = {"title": title, "problem": problem, **GENERATED_TITLE_DETAILS}
    record_event(events.TITLE_CORRECTED, incident, details, by=SYSTEM, incident=incident)
    return incident
