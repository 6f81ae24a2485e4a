"""Queries for open approval requests, those a person can vote on, and a person's recent votes."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals import permissions
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.voters.voters import load_voter

MAX_RECENT_VOTES = 10


def list_awaiting_vote(person: Person) -> list[ApprovalRequest]:
    """Return the open requests that `person` can vote on now, most urgent first."""
    voted_request_ids = Vote.objects.filter(person=person).values("approval_request_id")
    open_requests = (
        get_open_requests(person.organisation_id).exclude(requester=person).exclude(pk__in=voted_request_ids)
    )
    if not open_requests:
        return []  # called on every page, and usually empty
    candidate, now = load_voter(person), timezone.now()
    return [
        approval_request
        for approval_request in open_requests
        if permissions.list_eligible_slots(candidate, approval_request, now)
    ]


def list_recent_votes(person: Person) -> list[Vote]:
    """Return the person's latest votes, including withdrawn ones, with their requests."""
    votes = Vote.all_objects.filter(person=person).select_related("approval_request__requester").order_by("-cast_at")
    return list(votes[:MAX_RECENT_VOTES])


def get_open_requests(organisation_id: Any) -> QuerySet[ApprovalRequest]:
    """Return the organisation's open requests with slots and votes prefetched, most urgent first."""
    return (
        ApprovalRequest.objects.filter(organisation_id=organisation_id, state="open", expires_at__gt=timezone.now())
        .select_related("requester")
        .prefetch_related("slots", "votes")
        .order_by("due_at", "expires_at")
    )
