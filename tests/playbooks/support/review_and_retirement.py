"""Helpers shared by `test_review_and_retirement.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.accounts.models import Person
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.ballot import Ballot
from apps.playbooks.lifecycle import review


def cast_review_vote(draft: Any, by: Person, decision: str, note: str = "") -> None:
    approval_request = review.get_open_requests(draft).get()
    approval_requests.cast_vote(approval_request, Ballot(decision, approval_request.content_hash, note=note), by=by)
    draft.refresh_from_db()
