"""Rights, and the sentences of refusals."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import permission_codes
from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import may
from apps.timeline.audit_log import SYSTEM


def test_a_refusal_names_a_person_to_ask_and_tells_outsiders_no_names(ada: Person, rae: Person, sam: Person) -> None:
    refused = "You do not have permission to manage people, services and connections."
    assert may(rae, permission_codes.ADMINISTER).because == f"{refused} Ask Ada Admin (Administrator)."
    assert may(sam, permission_codes.ADMINISTER).because == f"{refused} Ask an administrator."


def test_rights_cost_one_query_however_often_they_are_asked(rae: Person, django_assert_num_queries: Any) -> None:
    person = Person.objects.select_related("user").get(pk=rae.pk)
    with django_assert_num_queries(1):
        assert all(
            may(person, right)
            for right in (permission_codes.PROPOSE, permission_codes.APPROVE, permission_codes.OPERATE)
        )


def test_no_right_reaches_into_another_organisation(mallory: Person, team: Organisation, sam: Person) -> None:
    assert may(mallory, permission_codes.ADMINISTER)
    assert may(mallory, permission_codes.ADMINISTER, team).because == "It belongs to another organisation."
    assert not may(mallory, permission_codes.ADMINISTER, sam)


def test_the_portal_itself_may_and_nobody_may_not(team: Organisation) -> None:
    assert may(SYSTEM, permission_codes.ADMINISTER, team)
    assert may(None, permission_codes.TICK).because == "Sign in first."


def test_an_unknown_right_is_a_programming_error(sam: Person) -> None:
    with pytest.raises(KeyError):
        may(sam, "fly")


def test_an_administrator_does_not_vote(ada: Person) -> None:
    assert not may(ada, permission_codes.APPROVE)
