"""Helpers shared by `test_duplicate_accounts.py` and related tests."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle
from apps.approvals.requests.ballot import Ballot


def approve(approval_request: ApprovalRequest, person: Person) -> None:
    """Approve as `person`, reloaded from the database so that role changes apply."""
    fresh = Person.objects.get(pk=person.pk)
    lifecycle.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=fresh)
