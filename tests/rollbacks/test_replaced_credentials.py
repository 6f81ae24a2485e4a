"""An approved plan acts with the credentials that it was approved with, or with those that a second person accepts."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person
from apps.providers.connections import lifecycle as connections
from apps.rollbacks.advice.next_playbook import go_on_with
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import choices_of
from apps.rollbacks.models import Rollback
from apps.timeline.exceptions import Forbidden
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Stage
from tests.rollbacks.test_second_person import production


@pytest.fixture
def replaced(stage: Stage) -> Rollback:
    """An approved run whose credentials Ines replaced before it began; she may approve here as well."""
    ines = PersonFactory(organisation=stage.organisation, name="Ines", roles=["admin", "technical-lead"])
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    there = production(stage)
    connections.replace_credentials(there, by=ines, credentials=stage.outside.account("vercel")["credentials"])
    return stage.run(rollback)


def test_it_stops_before_it_sends_anything_and_says_who_replaced_them(stage: Stage, replaced: Rollback) -> None:
    assert (replaced.state, replaced.attempts.count()) == ("needs_operator", 0)
    assert "replaced by Ines on " in replaced.reason
    ines = Person.objects.get(name="Ines")
    with pytest.raises(Forbidden, match="You replaced the credentials"):
        requests.retry(replaced, 1, by=ines, reason="")
    with pytest.raises(Forbidden):
        requests.retry(replaced, 1, by=stage.mallory, reason="")
    refused = choices_of(replaced, replaced.steps.get(), ines)
    assert "You replaced" in next(one.why_not for one in refused if one.name == "retry")


def test_new_credentials_are_no_failure_to_go_on_from(replaced: Rollback) -> None:
    plan = {"steps": [{"position": 1, "if_it_fails": replaced.revision.playbook.slug}]}
    assert go_on_with(replaced, plan, replaced.steps.all()) is None


def test_one_press_of_who_may_approve_lets_it_go_on(stage: Stage, replaced: Rollback) -> None:
    browser, there = sign_in(stage.ava), f"/rollbacks/{replaced.pk}/steps/1/"
    assert "Continue with the new credentials" in browser.get(there).content.decode()
    browser.post(f"{there}decision/", {"choice": "retry"})
    assert stage.run(replaced).state == "succeeded"


def test_credentials_that_only_tell_people_stop_nothing(stage: Stage) -> None:
    ines = PersonFactory(organisation=stage.organisation, name="Ines", roles=["admin"])
    rollback = stage.approve(stage.propose())
    chat = stage.environment.connections.get(role="chat").connection
    connections.replace_credentials(chat, by=ines, credentials=stage.outside.account("slack")["credentials"])
    assert stage.run(rollback).state == "succeeded"
