"""Starts what nobody else has to agree to. That is an approval too: whoever starts it accepts what is lost, by name."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.approvals.models import Question
from apps.approvals.requests.acknowledgements import owe
from apps.approvals.requests.handlers import DECIDED, close
from apps.approvals.requests.votes import demand_acceptance, demand_content
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Answer, Refused, no

NOBODY = "No approval needed: everybody who may propose here can start it."


def asks_nobody(question: Question) -> bool:
    """Say whether the question has no seat. No query where seats were prefetched."""
    return not question.seats.all()


def may_start(person: Person, question: Question, *, now: datetime) -> Answer:
    """Answer whether `person` could start what the question asks, without anybody else."""
    if not asks_nobody(question):
        return no("Others must approve this.")
    if question.state != "open" or now >= question.expires_at:
        return no("This plan has expired. Update it.")
    return may(person, PROPOSE, question.environment)


@transaction.atomic
def start(question: Question, *, by: Person, content_hash: str, accepts: Sequence[str] = (), confirm: str = "") -> bool:
    """Do what the question asks; say whether it was done now, for doing it twice changes nothing.

    The caller has made sure that the person has just proved who they are, or that their token has the scope `approve`.
    Raises what a vote raises: Stale, Forbidden, Refused or Unacceptable.
    """
    question = Question.objects.select_for_update().get(pk=question.pk, organisation_id=question.organisation_id)
    may(by, PROPOSE, question.environment).or_refuse()
    demand_content(question, content_hash)
    if question.state == "granted" and asks_nobody(question):
        return False
    if not (answer := may_start(by, question, now=database_now())):
        raise Refused(answer.because, code="decided", state=question.state)
    demand_acceptance(question, accepts, confirm)
    close(question, "granted")
    rule = question.rule
    if told := rule.get("told_after"):
        owe(question, told, within_minutes=rule["told_within_minutes"], because=str(rule["because"]))
    DECIDED[question.kind].granted(question, by)
    return True
