"""The present failure. An open incident can hold several, each with its own cause."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from apps.incidents.causes.release_evidence import get_naming_time
from apps.incidents.impact import find_earlier_start, get_new_failure
from apps.incidents.models import Incident

MAX_DETECTION_DELAY = timedelta(minutes=2)  # a failure can be seen before the change that caused it


@dataclass(frozen=True)
class PresentFailure:
    """An environment's latest failure. For a resolved incident, it is the last before `closed_at`."""

    started_at: datetime
    detected_at: datetime
    is_first: bool = True  # in its incident, if it has one
    closed_at: datetime | None = None
    incident: Incident | None = None

    @property
    def first_started_at(self) -> datetime:
        """When the incident's first failure began."""
        return self.incident.started_at if self.incident else self.started_at

    @property
    def first_detected_at(self) -> datetime:
        """When the incident was declared."""
        return self.incident.declared_at if self.incident else self.detected_at

    @property
    def resolved_at(self) -> datetime | None:
        return self.incident.resolved_at if self.incident else None


def get_present_failure(incident: Incident, environment_id: UUID | None = None) -> PresentFailure:
    """Return the present failure in an affected environment, by default `incident.environment`. No query."""
    closed_at = None
    if incident.resolved_at:  # the end time that was entered can be earlier than the resolution
        closed_at = max(incident.resolved_at, incident.marked_resolved_at or incident.resolved_at)
    if later := get_new_failure(incident, environment_id or incident.environment_id):
        return PresentFailure(
            later.started_at, later.detected_at, is_first=False, closed_at=closed_at, incident=incident
        )
    return PresentFailure(incident.started_at, incident.declared_at, closed_at=closed_at, incident=incident)


def get_failure_start(incident: Incident) -> datetime:
    """Return when the present failure in `incident.environment` began. No query."""
    return get_present_failure(incident).started_at


def get_failure_start_before(incident: Incident, environment_id: UUID, at: datetime | None) -> datetime:
    """Return the start of the failure that a run approved `at` a time responds to. No query if it is the latest."""
    failure = get_present_failure(incident, environment_id)
    if at is None or failure.is_first or failure.started_at <= at:
        return failure.started_at
    return find_earlier_start(incident, environment_id, at)


def is_named_for_present_failure(incident: Incident, environment_id: UUID | None = None) -> bool:
    """Return whether the stored suspect was named after the present failure was detected."""
    if incident.suspect is None:
        return False
    failures = [get_present_failure(incident, pk) for pk in (environment_id, incident.suspect.environment_id)]
    detection_times = [failure.detected_at for failure in failures if not failure.is_first]
    return not detection_times or get_naming_time(incident) >= max(detection_times)
