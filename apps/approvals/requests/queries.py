"""Queries for open approval requests, those a person can vote on, and a person's recent votes."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals import permissions
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.voters.monitor_owner import is_barred_requester
from apps.approvals.voters.voters import load_voter
from apps.core.compiled_queries import compiled_query

MAX_RECENT_VOTES = 10


def lock_request(approval_request: ApprovalRequest) -> ApprovalRequest:
    """Lock the request's row and return it as reloaded."""
    requests = ApprovalRequest.objects.filter(organisation_id=approval_request.organisation_id)
    return requests.select_for_update().get(pk=approval_request.pk)


def list_awaiting_vote(person: Person, *, include_own_assistant: bool = False) -> list[ApprovalRequest]:
    """Return the open requests that `person` can vote on now, most urgent first.

    Requests that share one vote are listed once. The person's own requests are left out, except that
    `include_own_assistant` adds those that their AI assistant made for them and that they must confirm or start.
    A step that waits for their self-approval is always listed.
    """
    open_requests = _fetch_requests_without_vote(
        person.organisation_id, person.pk, timezone.now(), include_own_assistant=include_own_assistant
    )
    if not open_requests:
        return []  # called on every page, and usually empty
    voter = load_voter(person)
    now = timezone.now()

    def awaits_person(approval_request: ApprovalRequest) -> bool:
        if is_barred_requester(person.pk, approval_request):
            return approval_request.awaits_assistant_owner or approval_request.is_self_approval
        castable_votes = permissions.list_eligible_slots(voter, approval_request, now)
        return bool(castable_votes)

    return keep_one_per_decision(filter(awaits_person, open_requests))


@compiled_query
def _fetch_requests_without_vote(
    organisation_id: UUID, person_id: UUID, now: datetime, *, include_own_assistant: bool
) -> QuerySet[ApprovalRequest]:
    voted_request_ids = Vote.objects.filter(person=person_id).values("approval_request_id")
    requester_filter = ~Q(requester=person_id) | Q(monitor_owner_id=person_id)
    requester_filter |= Q(subject_kind="step", rule__has_key="self_approval")
    if include_own_assistant:
        requester_filter |= Q(via_assistant=True)
    return get_open_requests(organisation_id, now).filter(requester_filter).exclude(pk__in=voted_request_ids)


def keep_one_per_decision(approval_requests: Iterable[ApprovalRequest]) -> list[ApprovalRequest]:
    """Keep the first request of each joint approval, since one decision covers them all."""
    first_requests: dict[UUID, ApprovalRequest] = {}
    for approval_request in approval_requests:
        first_requests.setdefault(approval_request.joint_id or approval_request.pk, approval_request)
    return list(first_requests.values())


def list_recent_votes(person: Person) -> list[Vote]:
    """Return the person's latest votes, including withdrawn ones.

    A decision on jointly approved requests stores a vote on each of them, so only the last such vote is listed.
    """
    votes = Vote.all_objects.filter(person=person)
    later_joint_votes = votes.filter(approval_request__joint=OuterRef("approval_request__joint"), pk__gt=OuterRef("pk"))
    latest_per_decision = votes.filter(~Exists(later_joint_votes))
    recent_votes = latest_per_decision.select_related("approval_request__requester", "approval_request__joint")
    return list(recent_votes.order_by("-cast_at")[:MAX_RECENT_VOTES])


def get_open_requests(organisation_id: UUID, now: datetime | None = None) -> QuerySet[ApprovalRequest]:
    """Return the organisation's open requests with slots and votes prefetched, most urgent first."""
    return (
        ApprovalRequest.objects.filter(
            organisation_id=organisation_id, state=ApprovalState.OPEN, expires_at__gt=now or timezone.now()
        )
        .select_related("requester", "joint")
        .prefetch_related("slots", "votes")
        .order_by("due_at", "expires_at")
    )
