"""An approved plan uses the credentials it was approved with, unless a second person accepts new ones."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person
from apps.core.exceptions import ForbiddenError
from apps.providers.connections import lifecycle as connections
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.two_person_rule import get_production_connection
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.fixture
@shared_setup
def blocked_rollback(scenario: Scenario) -> Rollback:
    """An approved run whose credentials were replaced before it started by Ines, who may also approve."""
    ines = PersonFactory(organisation=scenario.organisation, name="Ines", roles=["admin", "technical-lead"])
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    hosting_connection = get_production_connection(scenario)
    connections.replace_credentials(
        hosting_connection, by=ines, credentials=scenario.outside.account("vercel")["credentials"]
    )
    return scenario.run(rollback)


def test_run_stops_before_sending_and_names_who_replaced_credentials(
    scenario: Scenario, blocked_rollback: Rollback
) -> None:
    assert (blocked_rollback.state, blocked_rollback.attempts.count()) == ("needs_operator", 0)
    assert "replaced by Ines on " in blocked_rollback.reason
    ines = Person.objects.get(name="Ines")
    with pytest.raises(ForbiddenError, match="You replaced the credentials"):
        requests.retry(blocked_rollback, 1, by=ines, reason="")
    with pytest.raises(ForbiddenError):
        requests.retry(blocked_rollback, 1, by=scenario.mallory, reason="")
    choices = list_options(blocked_rollback, blocked_rollback.steps.get(), ines)
    assert "You replaced" in next(choice.unavailable_reason for choice in choices if choice.name == "retry")


def test_replaced_credentials_do_not_trigger_fallback_playbook(blocked_rollback: Rollback) -> None:
    plan = {"steps": [{"position": 1, "if_it_fails": blocked_rollback.revision.playbook.slug}]}
    assert find_fallback(blocked_rollback, plan, blocked_rollback.steps.all()) is None


def test_approver_can_continue_with_new_credentials(scenario: Scenario, blocked_rollback: Rollback) -> None:
    browser, step_url = sign_in(scenario.ava), f"/rollbacks/{blocked_rollback.pk}/steps/1/"
    assert "Continue with new credentials" in browser.get(step_url).content.decode()
    browser.post(f"{step_url}decision/", {"choice": "retry"})
    assert scenario.run(blocked_rollback).state == "succeeded"


def test_replaced_chat_credentials_do_not_stop_run(scenario: Scenario) -> None:
    ines = PersonFactory(organisation=scenario.organisation, name="Ines", roles=["admin"])
    rollback = scenario.approve(scenario.propose())
    chat = scenario.environment.connections.get(role="chat").connection
    connections.replace_credentials(chat, by=ines, credentials=scenario.outside.account("slack")["credentials"])
    assert scenario.run(rollback).state == "succeeded"
