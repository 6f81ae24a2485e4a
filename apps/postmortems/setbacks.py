"""Describes each time that an incident's runs stopped, ended without success or did not help."""

from __future__ import annotations

from datetime import tzinfo

from django.utils import timezone

from apps.core.dated_times import convert_utc_times
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.postmortems.history import IncidentHistory
from apps.rollbacks import events
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.models import Event

# What follows the run's title. A superseded run is missing because a later one took over, which is no setback.
WORDING = {
    events.NEEDS_OPERATOR.name: "stopped at {time} and waited for a responder",
    events.GROUP_NEEDS_OPERATOR.name: "stopped at {time} and waited for a responder",
    events.FAILED.name: "failed at {time}",
    events.GROUP_FAILED.name: "failed at {time}",
    events.CANCELLED.name: "was cancelled at {time}",
    events.GROUP_CANCELLED.name: "was cancelled at {time}",
    events.REJECTED.name: "was rejected at {time}",
    events.GROUP_REJECTED.name: "was rejected at {time}",
    events.EXPIRED.name: "expired at {time} without approval",
    events.GROUP_EXPIRED.name: "expired at {time} without approval",
    events.STAGE_FAILED.name: "failed a follow-up check at {time}",
    events.DID_NOT_HELP.name: "did not help",
    events.PARTLY_HELPED.name: "helped only in part",
    events.MADE_WORSE.name: "made things worse",
}
# The members of a coordinated rollback repeat these after the group.
GROUP_WIDE_KINDS = (events.CANCELLED.name, events.REJECTED.name, events.EXPIRED.name)


def list_setbacks(incident: Incident, zone: tzinfo) -> list[str]:
    """Return a sentence and its recorded reason for each setback, oldest first. A repetition is listed once."""
    subjects: dict[str, Rollback | RollbackGroup] = {}
    for run in get_runs_with_duplicates(incident).select_related("approval_request", "group__joint_approval"):
        subjects |= {str(run.pk): run, str(run.group_or_self.pk): run.group_or_self}

    setbacks: dict[tuple[str, str, str], str] = {}
    for event in IncidentHistory(incident).events.filter(kind__in=WORDING, subject_id__in=subjects):
        subject = subjects[event.subject_id]
        if not _is_setback(event, subject):
            continue
        outcome = WORDING[event.kind].format(time=f"{timezone.localtime(event.occurred_at, zone):%H:%M %Z}")
        reason = " ".join(events.SetbackDetails.parse(event.details).explanation.split())
        if event.has_generated_times:
            reason = convert_utc_times(reason, zone)
        text = f"“{subject.title}” ({subject.reference}) {outcome}. {reason}".strip()
        setbacks.setdefault((event.subject_id, event.kind, reason), text)
    return list(setbacks.values())


def _is_setback(event: Event, subject: Rollback | RollbackGroup) -> bool:
    if event.kind == events.NEEDS_OPERATOR.name:
        return not events.OperatorNeededDetails.parse(event.details).is_planned
    if event.kind in GROUP_WIDE_KINDS and isinstance(subject, Rollback) and subject.group:
        return subject.state != subject.group.state
    return True
