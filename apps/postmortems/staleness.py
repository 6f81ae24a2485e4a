"""Finds what has changed since a post-mortem was written or reviewed, by reading the audit log."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, Subquery, TextField
from django.db.models.functions import Cast

from apps.deployments.models import RunPurpose
from apps.detection.events import ALARM_REVIEWED
from apps.detection.models import IncidentDetection
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import NOTE_CORRECTED, SCOPE_EVENT_KINDS
from apps.incidents.models import Incident
from apps.incidents.timeline import filter_events
from apps.postmortems import events
from apps.postmortems.history import label_if_inherited
from apps.postmortems.models import Postmortem, PostmortemRevision
from apps.rollbacks.models import Rollback
from apps.status_pages.events import UPDATE_CORRECTED
from apps.timeline.models import Event, EventQuerySet, Visibility

# The events that change something that a post-mortem states or measures.
FACT_EVENT_KINDS = (
    "incident.corrected", "incident.title_corrected", "incident.severity_changed", "incident.reopened",
    "incident.resolved", "incident.duplicate_added", "incident.suspected", "incident.suspect_cleared",
    "incident.privacy_judged", "incident.parts_marked", "incident.clients_marked", "alarm.judged",
    "rollback.approved", "rollback.authorised", "rollback.succeeded", "rollback.failed", "rollback.cancelled",
    "rollback.superseded", "rollback.proof_failed", "rollback_group.approved", "rollback_group.succeeded",
    "rollback_group.failed", "rollback_group.cancelled", "rollback_group.superseded", *SCOPE_EVENT_KINDS,
)  # fmt: skip
# These are described without the edited text, which a later edit may have redacted.
EDIT_DESCRIPTIONS = {
    NOTE_CORRECTED.name: "A note in the timeline was edited",
    UPDATE_CORRECTED.name: "A status update was edited",
}
BASELINE_KINDS = (events.STARTED.name, events.REVISED.name, events.REVIEWED.name)


def list_changes(incident: Incident, revision: PostmortemRevision) -> list[str]:
    """Describe what makes the revision out of date, oldest first, for the viewer for whom `incident` was loaded."""
    changes = _get_change_events(incident, revision)
    visible_ids = set(filter_events(changes, incident.viewer_visibility).values_list("pk", flat=True))
    descriptions = []
    for event in changes.select_related("incident"):
        if event.pk in visible_ids:
            text = EDIT_DESCRIPTIONS.get(event.kind, event.text)
            descriptions.append(label_if_inherited(text, event, incident))
        else:
            descriptions.append("Something changed in an environment that you cannot access")
    return descriptions


def is_out_of_date(postmortem: Postmortem) -> bool:
    return _get_change_events(postmortem.incident, postmortem.latest_revision).exists()


def find_out_of_date(incidents: Iterable[Incident]) -> set[UUID]:
    """Return the IDs of the incidents whose post-mortem is out of date.

    Two queries find those with relevant events since they were last saved or reviewed. Only these get the full check.
    """
    incident_ids = [incident.pk for incident in incidents]
    duplicate_ids = Incident.objects.filter(merged_into__in=incident_ids).values_list("pk", flat=True)
    baselines = Event.objects.filter(incident=OuterRef("incident"), kind__in=BASELINE_KINDS).order_by("-seq")
    later_events = Event.objects.filter(
        build_incident_filter(OuterRef("incident")),
        incident__in=[*incident_ids, *duplicate_ids],  # redundant, but Postgres otherwise scans the whole audit log
        kind__in=[*FACT_EVENT_KINDS, *EDIT_DESCRIPTIONS],
        seq__gt=OuterRef("baseline_seq"),
    )
    candidates = (
        Postmortem.objects.filter(incident__in=incident_ids)
        .alias(baseline_seq=Subquery(baselines.values("seq")[:1]))
        .filter(Exists(later_events))
        .select_related("incident")
    )
    return {postmortem.incident_id for postmortem in candidates if is_out_of_date(postmortem)}


def _get_change_events(incident: Incident, revision: PostmortemRevision) -> EventQuerySet:
    """Return the audit events that make a post-mortem revision out of date.

    They are the changes since it was reviewed or, if it has no review, since it was saved.
    """
    history = Event.objects.filter(build_incident_filter(incident.pk)).order_by("seq")
    is_about_revision = Q(kind=events.STARTED.name) | Q(details__number=revision.number)  # STARTED has no number
    cutoff_event = history.filter(is_about_revision, kind__in=BASELINE_KINDS).last()
    if cutoff_event is None or cutoff_event.seq is None:  # an event gets its sequence number only on commit
        return history.none()

    is_change = Q(kind__in=FACT_EVENT_KINDS)
    if cutoff_event.kind == events.REVIEWED.name:  # a review freezes the timeline, so edits to it count too
        timeline_events = history.filter(seq__in=revision.event_seqs)
        edits_timeline_entry = Q(subject_id__in=timeline_events.values("subject_id"))
        edits_earlier_public_update = ~Q(visibility=Visibility.INTERNAL) & Q(revises__seq__lt=cutoff_event.seq)
        is_change |= Q(kind__in=EDIT_DESCRIPTIONS) & (edits_timeline_entry | edits_earlier_public_update)
    return history.filter(is_change, seq__gt=cutoff_event.seq).exclude(_match_routine_events(incident, history))


def _match_routine_events(incident: Incident, history: EventQuerySet) -> Q:
    """Match follow-up work that contradicts nothing in a post-mortem: deploying the fix, and confirming the alert."""
    pk_as_text = Cast("pk", TextField())  # `Event.subject_id` is a text column
    roll_forwards = Rollback.objects.with_purpose(RunPurpose.DEPLOY_FIX).filter(build_incident_filter(incident.pk))
    is_roll_forward = Q(subject_id__in=roll_forwards.values_list(pk_as_text))

    true_positives = IncidentDetection.objects.filter(incident=incident, confirmed=True)
    is_true_positive = Q(kind=ALARM_REVIEWED.name, subject_id__in=true_positives.values_list(pk_as_text))
    # If the alert was reviewed more than once, confirming it may have reversed a "false positive" verdict.
    other_reviews = history.filter(kind=ALARM_REVIEWED.name).exclude(pk=OuterRef("pk"))
    is_only_review = ~Q(Exists(other_reviews))
    return is_roll_forward | (is_true_positive & is_only_review)
