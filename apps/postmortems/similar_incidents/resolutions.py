"""Collects the rollbacks, resolution note and root cause of each similar incident. Nothing is inferred."""

from __future__ import annotations

from dataclasses import dataclass

from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.incidents import events
from apps.incidents.duplicates import build_incident_filter, list_duplicates
from apps.incidents.models import DocumentKind, Incident
from apps.incidents.search import find_similar_incidents, get_readable_documents
from apps.postmortems.models import Postmortem
from apps.postmortems.states import PostmortemState
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.models import Event


@dataclass(frozen=True)
class RootCause:
    """The root cause section of a post-mortem's latest revision."""

    text: str
    is_published: bool
    url: str


@dataclass(frozen=True)
class SimilarIncident:
    """A resolved incident, with what the viewer may read about how it ended."""

    incident: Incident
    rollbacks: list[Rollback]
    resolution_note: str
    root_cause: RootCause | None


def list_similar_incidents(incident: Incident, viewer: Principal) -> list[SimilarIncident]:
    """Return the most similar resolved incidents, best first. The caller checks internal access to `incident`."""
    return [
        SimilarIncident(
            incident=match,
            rollbacks=_list_successful_rollbacks(match, viewer),
            resolution_note=_get_resolution_note(match, viewer),
            root_cause=_get_root_cause(match, viewer),
        )
        for match in find_similar_incidents(incident, viewer)
    ]


def _list_successful_rollbacks(incident: Incident, viewer: Principal) -> list[Rollback]:
    """Return the successful runs, except those after which the incident had to be reopened."""
    visibility = get_internal_visibility(viewer)
    runs = Rollback.objects.filter(build_incident_filter(incident.pk, visibility=visibility))
    runs = runs.filter(state=RollbackState.SUCCEEDED, is_unattended_drill=False)
    reopening = _find_last_reopening(incident)
    if reopening:
        runs = runs.filter(finished_at__gt=reopening.occurred_at)
    runs = filter_by_visibility(runs, visibility)
    return list(runs.select_related("approval_request").order_by("finished_at"))


def _find_last_reopening(incident: Incident) -> Event | None:
    return Event.objects.filter(incident=incident, kind=events.REOPENED.name).order_by("seq").last()


def _get_resolution_note(incident: Incident, viewer: Principal) -> str:
    """Return the resolution note of the incident, or else of its newest merged duplicate that has one."""
    duplicates = list_duplicates(incident.pk, get_internal_visibility(viewer))
    for source in (incident, *reversed(duplicates)):
        note_event = _find_resolution_note_event(source)
        if note_event is None:
            continue
        reopenings = Event.objects.filter(incident__in=[incident, source], kind=events.REOPENED.name)
        note_seq = note_event.seq or 0  # an event has no sequence number until it is committed
        was_reopened_since = reopenings.filter(seq__gt=note_seq).exists()
        if not was_reopened_since:
            return events.NoteDetails.parse(note_event.details).note
    return ""


def _find_resolution_note_event(incident: Incident) -> Event | None:
    """Return the note that was recorded in the transaction of the latest resolution."""
    own_events = incident.events.filter(subject_kind=get_subject_kind(Incident)).order_by("-seq")
    resolution = own_events.filter(kind=events.RESOLVED.name).values("transaction")[:1]
    return own_events.filter(kind=events.NOTE_ADDED.name, transaction__in=resolution).first()


def _get_root_cause(incident: Incident, viewer: Principal) -> RootCause | None:
    documents = get_readable_documents(viewer).filter(incident=incident, kind=DocumentKind.POSTMORTEM)
    postmortem = Postmortem.objects.filter(pk__in=documents.values("source_id")).first()
    if postmortem is None:
        return None
    text = postmortem.latest_revision.causes
    if not text:
        return None
    is_published = postmortem.state == PostmortemState.PUBLISHED
    return RootCause(text=text, is_published=is_published, url=postmortem.get_absolute_url())
