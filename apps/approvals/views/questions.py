"""Pages of questions: what waits for me, one question, answering it and taking the answer back."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.reauthentication import is_fresh, require_fresh, take_pending
from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.accounts.visibility import seen_by, sees
from apps.approvals import control_changes, permissions
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.models import Question
from apps.approvals.question_card import SEATED, card
from apps.approvals.requests import acknowledgements, lifecycle, reminders
from apps.approvals.requests.vote_withdrawal import may_withdraw, own_vote
from apps.approvals.requests.waiting import answered_by
from apps.approvals.rules.seats import listed
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable


@require_GET
def questions(request: Request) -> HttpResponse:
    """What waits for me first: my answer, what I must know, what I answered; then what others inside are asked."""
    mine = lifecycle.waiting_for(request.person)
    others = [
        each
        for each in lifecycle.open_in(request.organisation.pk)
        if each not in mine and sees(request.person, each) and may(request.person, SEE_INTERNAL, each)
    ]
    answered = [(vote, may_withdraw(vote, vote.question)) for vote in answered_by(request.person)]
    context = {
        "mine": mine,
        "others": others,
        "answered": answered,
        "debts": list(acknowledgements.owed_to(request.person)),
        "glass": next((row for row in _to_review(request) if break_glass.may_review(request.person, row)), None),
        "now": database_now(),
    }
    return render(request, "approvals/questions.html", context)


def _to_review(request: Request) -> list[break_glass.BreakGlass]:
    return list(seen_by(break_glass.not_reviewed(request.organisation.pk), request.person))


@require_GET
def question(request: Request, pk: UUID) -> HttpResponse:
    """One question, with its seats, and the reader's own form. A rollback's question is read on its own page."""
    found = found_question(request, pk)
    if found.kind == "rollback.start":
        return redirect(found.url)
    answer = permissions.may_vote(request.person, found, now=database_now())
    given = take_pending(request, reverse("approvals:create_vote", args=[found.pk]))
    context = {
        "question": found,
        "card": card(found),
        "facts": lifecycle.facts_of(found),
        "answer": answer,
        "own": next((vote for vote in found.votes.all() if vote.person_id == request.person.pk), None),
        "fresh": is_fresh(request),
        "may_take_back": found.kind == control_changes.KIND and found.requester_id == request.person.pk,
        "given": {
            "accepts": given.getlist("accepts") if given else [],
            "confirm": given.get("confirm", "") if given else "",
            "note": given.get("note", "") if given else "",
        },
    }
    return render(request, "approvals/question.html", context)


@require_POST
def create_vote(request: Request, pk: UUID) -> HttpResponse:
    """Answer the question that was read."""
    found = found_question(request, pk)
    here = reverse("approvals:question", args=[found.pk])
    require_fresh(request, back=here)
    try:
        lifecycle.vote(
            found,
            by=request.person,
            decision=request.POST.get("decision", ""),
            content_hash=request.POST.get("content_hash", ""),
            note=request.POST.get("note", ""),
            accepts=request.POST.getlist("accepts"),
            confirm=request.POST.get("confirm", ""),
        )
    except Unacceptable as missing:
        messages.error(request, missing.message)
        return redirect(here)
    return redirect(here)


@require_POST
def create_withdrawal(request: Request, pk: UUID) -> HttpResponse:
    """Take one's own vote back. It only ever stops something, so no password is asked."""
    found = found_question(request, pk)
    lifecycle.withdraw_vote(own_vote(found, request.person), by=request.person)
    messages.info(request, "Your vote was withdrawn. You can vote again.")
    return redirect(reverse("approvals:question", args=[found.pk]))


@require_POST
def create_retraction(request: Request, pk: UUID) -> HttpResponse:
    """Take back what one wanted to loosen oneself, before somebody agrees."""
    found = found_question(request, pk)
    control_changes.take_back(found, by=request.person)
    messages.info(request, "Withdrawn. Nothing was changed.")
    return redirect(reverse("approvals:question", args=[found.pk]))


@require_POST
def create_reminder(request: Request, pk: UUID) -> HttpResponse:
    """Ask those whose vote is missing again."""
    found = found_question(request, pk)
    seat = request.POST.get("seat", "")
    if seat and not (seat.isascii() and seat.isdigit() and len(seat) < 4):
        raise Unacceptable("There is no such seat without a vote.", field="seat")
    asked = int(seat) if seat else None
    missing = reminders.remind(found, by=request.person, seat=asked)
    if ways := reminders.ways_to(found, asked):
        messages.info(request, f"Reminder for {missing} is on its way: {listed(ways, 'and')}.")
    else:
        unreached = reminders.unreached(found)
        advice = unreached.text if unreached else f"Call {missing}."
        messages.error(request, f"Nobody was reminded. {advice}")
    return redirect(found.url)


def found_question(request: Request, pk: UUID) -> Question:
    """Return the question with its seats and votes.

    Raises Missing where the reader may not see it, and Forbidden for somebody outside who is not asked either.
    """
    rows = Question.objects.select_related("requester", "environment__service").prefetch_related(*SEATED)
    found = find(rows, request, pk=pk)
    inside = may(request.person, SEE_INTERNAL, found)
    answered = any(vote.person_id == request.person.pk for vote in found.votes.all())
    if not (inside or answered or permissions.may_vote(request.person, found, now=database_now())):
        inside.or_refuse()
    return found
