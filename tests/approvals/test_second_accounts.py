"""Accounts that may belong to one person do not approve for each other, and are named to everybody."""

from __future__ import annotations

from typing import Any

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.models import Person
from apps.accounts.people.duplicate_accounts import tell_apart
from apps.approvals.models import Question
from apps.approvals.permissions import may_vote
from apps.approvals.question_card import as_json, card
from apps.approvals.requests import lifecycle
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.test_counting import cast

ONE = {"any_of": ["founder", "technical-lead"]}


def agree(question: Question, person: Person) -> None:
    fresh = Person.objects.get(pk=person.pk)
    lifecycle.vote(question, by=fresh, decision="approve", content_hash=question.content_hash)


@pytest.fixture(params=["mailbox", "name"])
def twin(team: Any, request: Any) -> Person:
    """The second account of rae, who asks."""
    name, domain = team.rae.email.split("@")
    looks = {
        "mailbox": {"name": "Somebody", "email": f"{name[:3]}.{name[3:]}+2@{domain}"},
        "name": {"name": f" {team.rae.name.upper()}", "email": "elsewhere@example.net"},
    }
    return PersonFactory(organisation=team.organisation, roles=["founder"], **looks[request.param])


def test_whoever_asked_does_not_approve_by_a_second_account(team: Any, twin: Person) -> None:
    question, other_way = team.ask(ONE), team.ask(ONE, requester=twin)
    because = may_vote(twin, question, now=database_now()).because
    assert f"Rae ({team.rae.email}) asked for this and may be you: the same " in because
    assert "One more person must approve." in because
    with pytest.raises(Forbidden):
        agree(question, twin)
    team.rae.roles.through.objects.filter(person=team.rae).update(role=twin.roles.get())
    assert not may_vote(Person.objects.get(pk=team.rae.pk), other_way, now=database_now())

    assert f"({twin.email}) may be the same person as Rae" in card(question)["involved"]
    assert [one["person"] for one in as_json(question)["involved"]] == [twin.email]
    with pytest.raises(DatabaseError, match="may be one person"), transaction.atomic():
        cast(question, twin, question.seats.get())
        Question.objects.filter(pk=question.pk).update(state="granted")


def test_a_second_account_counts_beside_somebody_else_and_is_on_record(team: Any, twin: Person) -> None:
    question = team.ask()
    agree(question, twin)
    agree(question, team.cleo)
    question.refresh_from_db()
    assert question.state == "granted"
    told = Event.objects.get(kind="question.one_person_suspected")
    assert f"({twin.email}) may also be Rae ({team.rae.email})" in told.text


def test_two_accounts_of_one_voter_are_not_two_approvals(team: Any) -> None:
    again = PersonFactory(organisation=team.organisation, name="Ava", roles=["client-success-lead"])
    question = team.ask()
    agree(question, team.ava)
    with pytest.raises(Forbidden, match="has approved this and may be you: the same name"):
        agree(question, again)
    agree(question, team.cleo)


def test_two_people_of_the_same_name_count_once_a_second_person_has_confirmed_it(team: Any, twin: Person) -> None:
    admin = PersonFactory(organisation=team.organisation, name="Ada Admin", roles=["admin"])
    waiting = tell_apart(team.rae, twin, by=admin)
    assert waiting
    asked = Question.objects.get(kind="control.change")
    with pytest.raises(Forbidden, match="You used one of the two accounts"):
        agree(asked, twin)
    agree(asked, team.ada)
    agree(team.ask(ONE), twin)
    with pytest.raises(Refused, match="count as two people already"):
        tell_apart(team.rae, twin, by=admin)
