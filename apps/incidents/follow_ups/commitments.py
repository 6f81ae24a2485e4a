"""An incident's follow-ups: what is due, who owns it, by when, and the evidence of completion.

Follow-ups are not stored here. Each source (updates, checklists, acknowledgements) registers a function that lists its
own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from uuid import UUID

from django.db.models import Model, QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.approvals.models import ApprovalRequest, PendingAcknowledgement
from apps.core.hooks import HookList
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact.scope import copy_for_viewer
from apps.incidents.models import Incident


class FollowUpAction(StrEnum):
    """Work in the portal that completes a follow-up."""

    POST_UPDATE = "post_update"
    REVIEW_PLAYBOOK = "review_playbook"
    ACKNOWLEDGE = "acknowledge"


@dataclass(frozen=True)
class FollowUp:
    """One follow-up, open while `completed_at` is None. `url` leads to where it can be completed."""

    pk: UUID  # of the row that it comes from
    title: str
    owner: str
    due_at: datetime | None
    completed_at: datetime | None = None
    evidence: str = ""
    url: str = ""
    action: FollowUpAction | None = None
    owner_id: UUID | None = None
    item: Model | None = None  # the checklist item, if it is one

    @property
    def is_late(self) -> bool:
        """Whether it is overdue or was completed after its deadline."""
        return self.due_at is not None and (self.completed_at or timezone.now()) > self.due_at


_follow_up_sources: HookList[Callable[[Incident], Iterable[FollowUp]]] = HookList("follow-up source")


def register_follow_up_source(source: Callable[[Incident], Iterable[FollowUp]]) -> None:
    """Register a function that lists an incident's follow-ups. Call it once, from `registrations.py`."""
    _follow_up_sources.append(source)


def list_follow_ups(
    incident: Incident, *, skip: Callable[[Incident], Iterable[FollowUp]] | None = None
) -> list[FollowUp]:
    """Return all follow-ups of an incident, open ones first, then by due time. Those without one come last.

    `skip` is a source that the caller reads itself.
    """
    follow_ups = [follow_up for source in _follow_up_sources if source is not skip for follow_up in source(incident)]
    follow_ups.sort(
        key=lambda follow_up: (
            follow_up.completed_at is not None,
            follow_up.due_at is None,
            follow_up.due_at,
        )
    )
    return follow_ups


def list_open_follow_ups(incident: Incident) -> list[FollowUp]:
    return [follow_up for follow_up in list_follow_ups(incident) if follow_up.completed_at is None]


def list_open_titles(incident: Incident, visibility: Visibility) -> list[str]:
    """Return the titles of the open follow-ups within `visibility`."""
    return [follow_up.title for follow_up in list_open_follow_ups(copy_for_viewer(incident, visibility))]


def get_acknowledgements(incident: Incident) -> QuerySet[PendingAcknowledgement]:
    """Return the acknowledgements, given or pending, of active users for the incident and its visible duplicates."""
    visibility = incident.viewer_visibility
    return get_visible_acknowledgements(visibility).filter(build_incident_filter(incident.pk, visibility=visibility))


def get_visible_acknowledgements(visibility: Visibility) -> QuerySet[PendingAcknowledgement]:
    """Return active users' acknowledgements of visible approval requests. The caller checks access to the incident."""
    acknowledgements = PendingAcknowledgement.objects.filter(person__active=True)
    if not visibility.unrestricted:
        visible_requests = filter_by_visibility(ApprovalRequest.objects.all(), visibility)
        acknowledgements = acknowledgements.filter(approval_request__in=visible_requests)
    return acknowledgements.select_related("person", "approval_request").order_by("due_at", "person__name")


def iter_acknowledgements(incident: Incident) -> Iterable[FollowUp]:
    """Yield a follow-up for each person who has to acknowledge an action that was taken without approval."""
    return map(build_acknowledgement_follow_up, get_acknowledgements(incident))


def build_acknowledgement_follow_up(acknowledgement: PendingAcknowledgement) -> FollowUp:
    name = acknowledgement.person.name
    acknowledged_at = acknowledgement.acknowledged_at
    return FollowUp(
        pk=acknowledgement.pk,
        title=f"Acknowledgement from {name}: {acknowledgement.approval_request.title}",
        owner=name,
        owner_id=acknowledgement.person_id,
        action=FollowUpAction.ACKNOWLEDGE,
        due_at=acknowledgement.due_at,
        completed_at=acknowledged_at,
        evidence=f"Acknowledged by {name}" if acknowledged_at else "",
        url=f"{reverse('approvals:list')}#debts",  # the section that lists pending acknowledgements
    )
