"""REST API of approval requests: what waits for a vote, and voting."""

from __future__ import annotations

from typing import Annotated, Any

from django.http import HttpRequest
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.approvals.models import Question
from apps.approvals.question_card import as_json
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests import reminders
from apps.approvals.requests.vote_withdrawal import own_vote
from apps.approvals.rules.vocabulary import DECISIONS
from apps.timeline.exceptions import Unacceptable

router = Router(tags=["approvals"])


class NewVote(rest_api.Body):
    """One person's vote. `plan_hash` is the hash of what was read."""

    decision: Annotated[str, rest_api.OneOf(DECISIONS)]
    plan_hash: str | None = Field(None, description="The SHA-256 of what was read; only a plan's must be named.")
    role: str | None = None
    note: str = Field("", max_length=2000)
    accepts: list[str] = Field([], description="The losses the plan names, word for word.")
    confirm: str = ""


class Reminder(rest_api.Body):
    """Whom to ask again."""

    seat: int | None = Field(None, description="The position of one seat; without it everybody whose vote is missing.")


class Questions(rest_api.Listing):
    """Which open requests to list."""


@router.get("/approvals", response=dict, summary="Approval requests waiting for me, the most urgent first")
def list_approvals(request: HttpRequest, listing: Query[Questions]) -> dict[str, Any]:
    """Only requests on which the token's person can vote now."""
    waiting = questions.waiting_for(rest_api.person_of(request))
    return rest_api.page_of_list(request, waiting, render=as_json)


@router.post("/approvals/{id}/votes", response={201: dict}, summary="Vote on an approval request")
@rest_api.idempotent
def create_vote(request: HttpRequest, id: str, body: NewVote) -> Status:
    """The last needed vote does what was asked."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.person_of(request)
    question = rest_api.find(Question, request, pk=id)
    if body.plan_hash is None and question.kind == "rollback.start":
        raise Unacceptable("plan_hash: name the hash of the plan that was read.", field="plan_hash")
    questions.vote(
        question,
        by=person,
        decision=body.decision,
        content_hash=body.plan_hash or question.content_hash,
        role=body.role or "",
        note=body.note,
        accepts=body.accepts,
        confirm=body.confirm,
    )
    return Status(201, as_json(Question.objects.get(pk=question.pk)))


@router.delete("/approvals/{id}/votes/mine", response=dict, summary="Withdraw my vote")
def delete_vote(request: HttpRequest, id: str) -> dict[str, Any]:
    """Until it is used; you may vote again. Taking it back twice changes nothing."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.person_of(request)
    question = rest_api.find(Question, request, pk=id)
    questions.withdraw_vote(own_vote(question, person), by=person)
    return as_json(Question.objects.get(pk=question.pk))


@router.post("/approvals/{id}/reminders", response={201: dict}, summary="Ask again those whose vote is missing")
@rest_api.idempotent
def create_reminder(request: HttpRequest, id: str, body: Reminder) -> Status:
    """At most once a minute, and recorded. `told_by` says by which ways; empty: nobody was reminded, so call them."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    question = rest_api.find(Question, request, pk=id)
    missing = reminders.remind(question, by=person, seat=body.seat)
    return Status(
        201, {"missing": missing, "told_by": reminders.ways_to(question, body.seat), "approval": str(question.pk)}
    )
