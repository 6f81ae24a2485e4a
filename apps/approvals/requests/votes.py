"""Records a vote; the last one that is needed decides the question."""

from __future__ import annotations

from collections.abc import Sequence

from django.db import models, transaction

from apps.accounts.models import Person
from apps.approvals import events, permissions
from apps.approvals.models import Question, Vote
from apps.approvals.requests.handlers import DECIDED, close
from apps.approvals.requests.lapsed_votes import free_in
from apps.approvals.requests.vote_consumption import consume
from apps.approvals.rules.vocabulary import DECISIONS
from apps.approvals.voters.involvement import record_doubts
from apps.approvals.voters.voters import Seated
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable


class Stale(Refused):
    """The vote was for other content than what the question is about now."""

    code = "stale_plan"


@transaction.atomic
def vote(
    question: Question,
    *,
    by: Person,
    decision: str,
    content_hash: str,
    role: str = "",
    note: str = "",
    accepts: Sequence[str] = (),
    confirm: str = "",
) -> Vote:
    """Cast one vote and, when it decides, do what was asked in the same transaction.

    Raises Stale (other content), Forbidden (with the reason), Refused (too late, decided) or Unacceptable (a loss not
    accepted, the name not typed). Repeating the same vote answers with the first one.
    """
    question = Question.objects.select_for_update().get(pk=question.pk, organisation_id=question.organisation_id)
    free_in(question)
    models.prefetch_related_objects([question], "seats", "votes")
    mine = (by.pk, decision, content_hash)
    for cast in question.votes.all():
        if (cast.person_id, cast.decision, cast.content_hash) == mine:
            return cast
    seated = _seat(question, by, decision, content_hash, role)
    if decision == "approve":
        demand_acceptance(question, accepts, confirm)
    cast = Vote(
        organisation_id=question.organisation_id,
        seat=seated.seat,
        person=by,
        requester_id=question.requester_id,
        content_hash=question.content_hash,
        decision=decision,
        role=seated.role,
        note=note.strip(),
        accepts=list(accepts),
        expires_at=question.expires_at,
    )
    question.votes.add(cast, bulk=False)
    _record(question, cast, by, standing_in=seated.standing_in)
    if decision == "approve":
        record_doubts(question, cast)
    _decide(question, by, cast)
    return cast


def _seat(question: Question, by: Person, decision: str, content_hash: str, role: str) -> Seated:
    """Return where somebody sits with their vote. Raises what `vote` raises for one that cannot count."""
    if decision not in DECISIONS:
        raise Unacceptable("A decision is approve or reject.", field="decision")
    if by.organisation_id == question.organisation_id:
        demand_content(question, content_hash)
    now = database_now()
    answer, seated = permissions.seat_or_why(by, question, now=now)
    if seated and role and not (seated := permissions.seat_for(by, question, role, now=now)):
        raise Forbidden(f"You cannot vote as {role}. Still needed: {permissions.needed_roles(question)}.")
    if seated:
        return seated
    if question.state != "open" or now >= question.expires_at:
        raise Refused(answer.because, code="expired" if now >= question.expires_at else "decided", state=question.state)
    raise Forbidden(answer.because)


def demand_content(question: Question, content_hash: str) -> None:
    """Raise Stale unless what was read is what the question is about."""
    if content_hash != question.content_hash:
        raise Stale(
            "The plan changed while you read. Nothing was approved. See the difference, then decide again.",
            plan_hash=question.content_hash,
            state=question.state,
        )


def demand_acceptance(question: Question, accepts: Sequence[str], confirm: str) -> None:
    """Raise Unacceptable unless each named loss was accepted and the service's name typed where that is asked."""
    missing = [loss for loss in question.losses if loss not in accepts]
    if missing:
        raise Unacceptable(
            f"Your approval was not counted. First accept this loss: {missing[0]}",
            field="accepts",
            required=missing,
            confirm=question.confirm,
        )
    if question.confirm and confirm.strip().casefold() != question.confirm.casefold():
        raise Unacceptable(
            f"Type the service name, {question.confirm}, to approve.", field="confirm", confirm=question.confirm
        )


def _record(question: Question, cast: Vote, by: Person, *, standing_in: bool) -> None:
    name = permissions.role_names(question.organisation_id).get(cast.role, cast.role)
    record(
        events.APPROVED if cast.decision == "approve" else events.REJECTED,
        question,
        by=by,
        incident=question.incident_id,
        role=f"substitute for {name}" if standing_in else name,
        note=f": “{cast.note}”" if cast.note else ".",
        content_hash=question.content_hash,
    )


def _decide(question: Question, by: Person, cast: Vote) -> None:
    handlers = DECIDED.get(question.kind)
    if cast.decision == "reject":
        close(question, "rejected")
        if handlers and handlers.rejected:
            handlers.rejected(question, by)
        return
    taken = question.votes.filter(decision="approve").count()
    if taken < question.seats.count():
        return
    close(question, "granted")
    record(events.GRANTED, question, by=by, incident=question.incident_id, title=question.title)
    if handlers is None or handlers.consumes:
        consume(question)
    if handlers:
        handlers.granted(question, by)
