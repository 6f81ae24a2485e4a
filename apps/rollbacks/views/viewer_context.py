"""What one reader may do on the page of a rollback. It is rendered for them alone, never into a shared fragment."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.http import QueryDict
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.reauthentication import is_fresh, take_pending, ways_of
from apps.accounts.requests import Request
from apps.approvals import permissions as approvals
from apps.approvals.requests import self_approval
from apps.approvals.rules.seats import listed
from apps.approvals.single_operator import may_work_alone
from apps.incidents.page.situation import strip
from apps.rollbacks import paused_runs, permissions
from apps.rollbacks.effects import Standing, standing_of
from apps.rollbacks.interventions.options import what_cancelling_does
from apps.rollbacks.interventions.resume_point import step_in_question
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.title import title_of_run
from apps.rollbacks.progress.pending_cleanup import marked, what_is_on
from apps.rollbacks.progress.steps import outline_of
from apps.rollbacks.states import ACTIVE, UNDER_WAY
from apps.rollbacks.views.run_page import context, told
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Missing

NOTHING_SENT = "Nothing has been sent, so nothing changes."
RAN_OUT = "The approval expired during the pause. Nothing was sent."
ONE_MORE_IS_ASKED = "After this long pause, one more person must approve before it continues."


def ballot_of(rollback: Rollback, request: Request, card: Mapping[str, Any], plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return whether and as what the reader may vote, or why not. `card` is the one that everybody sees."""
    person, question, now = request.person, rollback.question, timezone.now()
    answer, seated = approvals.seat_or_why(person, question, now=now)
    if unasked := self_approval.asks_nobody(question):
        answer = self_approval.may_start(person, question, now=now)
    seats = len(question.seats.all())
    agreed = sum(vote.decision == "approve" for vote in question.votes.all())
    may = bool(answer) and rollback.state == "awaiting_approval"
    voted = question.state == "open" and any(vote.person_id == person.pk for vote in question.votes.all())
    fresh, names = is_fresh(request), card["names"]
    return {
        "may": may,
        "because": _missing(card) if voted else answer.because,
        "asker": person.pk == rollback.requester_id and rollback.state == "awaiting_approval",
        "unasked": unasked,
        "role": names.get(seated[1], seated[1]) if seated else "",
        "number": agreed + 1,
        "needed": seats,
        "last": agreed + 1 == seats,
        "fresh": fresh,
        "ways": ways_of(request.user) if may and not fresh else None,
        "asks": may and bool(question.confirm or not fresh),
        "deed": title_of_run(rollback, plan).short,
        "voted": voted,
        "alone": person.organisation.break_glass_allowed,
        "may_work_alone": person.pk == rollback.requester_id and question.state == "open" and may_work_alone(person),
    }


def _missing(card: Mapping[str, Any]) -> str:
    """Say to somebody who has approved how many have, and who is missing."""
    who = [f"{row['name']} ({row['role']})" for row in card["rows"] if row["state"] == "waiting"]
    return f"You approved. {card['agreed']} of {card['needed']}; still missing: {listed(who, 'and')}."


def deeds_of(
    rollback: Rollback, person: Person, steps: Sequence[Mapping[str, Any]], standing: Standing
) -> dict[str, Any]:
    """Return which of pause, resume and cancel the reader may do now, and why none where none."""
    may = permissions.may_operate(person, rollback)
    if not may:
        return {"because": may.because if rollback.state in ACTIVE else ""}
    cancel = permissions.can_cancel(rollback)
    over = rollback.pause_requested and paused_runs.is_over(rollback, database_now())
    waits = rollback.pause_requested and paused_runs.asked_about(rollback).exists()
    return {
        "pause": bool(permissions.can_pause(rollback)),
        "resume": bool(permissions.can_resume(rollback)) and not over and not waits,
        "again": over and bool(permissions.may_propose(person, rollback)),
        "held": RAN_OUT if over else ONE_MORE_IS_ASKED if waits else "",
        "cancel": bool(cancel),
        "because": "" if cancel or rollback.state not in ACTIVE else cancel.because,
        "words": f"Cancel now: {what_cancelling_does(steps, standing)}{_runs_on(steps)}"
        if cancel and rollback.state in ACTIVE
        else "",
    }


def _runs_on(steps: Sequence[Mapping[str, Any]]) -> str:
    """Say which step cannot be stopped any more, or how it is, behind another sentence."""
    return "".join(f" Step {step['position']}: {step['runs_on']}" for step in steps if step.get("runs_on"))


def cancel_dialog(rollback: Rollback, steps: Sequence[Mapping[str, Any]], standing: Standing) -> dict[str, Any]:
    """Return what the cancel dialog says: what stays, what is not done, what is open."""
    waiting = rollback.state == "awaiting_approval"
    points = [{"state": step["state"], "text": f"{_kept(step, standing)}: {step['title']}"} for step in steps]
    return {
        "url": reverse("rollbacks:create_cancellation", args=[rollback.pk]),
        "title": "Withdraw the request?" if waiting else "Cancel the rollback?",
        "lead": NOTHING_SENT if waiting else f"Nothing new is sent.{_runs_on(steps)} So it would stand:",
        "points": [] if waiting else points,
        "keep": "Keep it" if waiting else "Keep it running",
    }


def _kept(step: Mapping[str, Any], standing: Standing) -> str:
    position = step["position"]
    if step.get("turns_off"):
        return "Still done"
    if step.get("ends"):
        return "Is ended"
    if any(flight.position == position for flight in standing.in_flight) or (
        step["state"] in UNDER_WAY and not step.get("by_hand")
    ):
        return "Finishes first"
    words = {
        "Stays": standing.applied, "Partly done": standing.partly, "Skipped": standing.skipped,
        "Undo not seen": standing.undo_unseen, "Undone": standing.put_back,
        "Will not be done": standing.not_applied,
    }  # fmt: skip
    return next((word for word, positions in words.items() if position in positions), "Unclear")


def found(request: Request, pk: UUID) -> Rollback:
    """Return the rollback with what its page reads. Raises Missing for a foreign or unknown one, or Forbidden."""
    return _found(request, pk, told(Rollback.objects.visible_to(request.person)))


def found_alone(request: Request, pk: UUID) -> Rollback:
    """Return it as `found` does, for what an open page asks again and again: with its plan and environment only."""
    return _found(request, pk, Rollback.objects.visible_to(request.person).select_related("plan", "environment"))


def _found(request: Request, pk: UUID, among: QuerySet[Rollback]) -> Rollback:
    try:
        one = among.get(pk=pk)
    except Rollback.DoesNotExist:
        raise Missing("There is no such thing here.") from None
    may(request.person, SEE_INTERNAL, one).or_refuse()
    return one


def own_deeds(person: Person, one: Rollback) -> dict[str, Any]:
    """Return what the buttons of an approved run need. Every reader asks after every event, so nothing else is read."""
    plan, steps = json.loads(bytes(one.plan.canonical)), list(one.steps.prefetch_related("attempts"))
    on, standing = what_is_on(one, plan, steps), standing_of(steps)
    rows = marked(outline_of(one, steps, plan), on)
    return {
        "rollback": one,
        "standing": standing,
        "step_now": step_in_question(one, steps, on),
        "cancel": cancel_dialog(one, rows, standing),
        "can": deeds_of(one, person, rows, standing),
    }


def own_page(request: Request, one: Rollback, given: QueryDict | None = None) -> dict[str, Any]:
    """Return what everybody sees and what only this reader does; `given` is what they have filled in already."""
    shared = context(one)
    given = given or take_pending(request, reverse("rollbacks:create_approval", args=[one.pk]))
    shown = strip(one.incident)
    return {
        **shared,
        "cancel": cancel_dialog(one, shared["steps"], shared["standing"]),
        "ballot": ballot_of(one, request, shared["card"], shared["plan"]),
        "can": deeds_of(one, request.person, shared["steps"], shared["standing"]),
        "given": {
            "accepts": given.getlist("accepts") if given else [],
            "confirm": given.get("confirm", "") if given else "",
            "note": given.get("note", "") if given else "",
        },
        "strip": shown,
        "strip_until": shown["until"],
        "timeline_url": shown["timeline_url"],
    }
