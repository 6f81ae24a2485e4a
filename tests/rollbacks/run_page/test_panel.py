"""The rollback panel on the incident page: access, query counts and where its forms return to."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.template import RequestContext, Template

from apps.accounts.models import Person
from apps.approvals.requests import Ballot
from apps.approvals.requests.votes import list_statements
from apps.deployments.models import Deployment, Service
from apps.rollbacks.engine import worker
from apps.rollbacks.lifecycle import vote_on_run
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import get_loss_window_start
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

MAX_FRAGMENT_QUERIES = 30  # including authentication


def render_panel(person: Person, rollback: Rollback) -> str:
    request = sign_in(person).get("/profile/").wsgi_request
    template = Template("{% load rollback_panel %}{% rollback_panel rollback %}")
    return template.render(RequestContext(request, {"rollback": rollback}))


def test_panel_depends_on_the_viewer(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    Service.objects.update(name="Client portal")
    worker.write_heartbeat()
    panel = render_panel(scenario.ava, rollback)
    assert "Approve rollback of Client portal production" in panel
    assert f'name="next" value="{scenario.incident.get_absolute_url()}"' in panel

    requester_panel = render_panel(scenario.rae, rollback)
    assert "data-approve" not in requester_panel
    assert requester_panel.count(">Withdraw request<") == 2, "the dialog confirms with the verb that opened it"
    assert not render_panel(scenario.mallory, rollback).strip()


def test_approval_shows_the_loss_window_of_all_reverted_releases(scenario: Scenario) -> None:
    scenario.bad.losses = ["New links stop working"]
    scenario.bad.save()
    rollback = scenario.propose(ONLY_HOSTING)
    assert "Reverts releases since" in render_panel(scenario.ava, rollback)
    assert get_loss_window_start(rollback) == scenario.bad.deployed_at

    earlier = Deployment.objects.create(
        organisation=rollback.organisation,
        service=rollback.service,
        environment=rollback.environment,
        reference="dpl_earlier",
        version="v2.30.5",
        deployed_at=scenario.bad.deployed_at - timedelta(seconds=1),
    )
    assert get_loss_window_start(rollback) == earlier.deployed_at


def test_approval_warns_if_the_run_would_miss_the_rto(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    Service.objects.update(rto_minutes=600)
    worker.write_heartbeat()
    assert 'data-risk="rto"' not in render_panel(scenario.ava, rollback)
    rollback.steps.update(typical_seconds=601 * 60)
    assert 'data-risk="rto"' in render_panel(scenario.ava, rollback)


@pytest.mark.usefixtures("transactional_db")
def test_forms_return_only_to_local_pages(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    browser = sign_in(scenario.ava)
    page_url = rollback.get_absolute_url()
    incident_url = scenario.incident.get_absolute_url()
    vote = {"plan_hash": rollback.plan_hash, "confirm": "portal"}
    assert browser.post(f"{page_url}approval/", {**vote, "next": incident_url}).url == incident_url
    for next_url in ("https://other.example/", "//other.example/", "/\\other.example", "incidents:home"):
        assert browser.post(f"{page_url}approval/", {**vote, "next": next_url}).url == page_url


@pytest.mark.usefixtures("transactional_db")
def test_panel_follows_a_run_with_bounded_queries(scenario: Scenario, django_assert_max_num_queries: Any) -> None:
    rollback = scenario.propose()
    browser = sign_in(scenario.rae)
    page_url = rollback.get_absolute_url()

    def reload_panel() -> str:
        with django_assert_max_num_queries(MAX_FRAGMENT_QUERIES):
            return browser.get(f"{page_url}actions/?embedded=1").text

    assert "data-ballot" in reload_panel()
    scenario.approve(rollback)
    assert "Pause" in reload_panel()
    scenario.run(rollback)
    assert "data-result" in reload_panel()

    page = browser.get(page_url)
    assert page.context["steps"][2]["result"].startswith("Deleted ")
    assert 'role="log"' not in page.text
    assert browser.get(f"{page_url}log/?step=2").text.count('role="log"') == 1
    assert browser.get(f"{page_url}log/?step=x").text.count('role="log"') > 1


@pytest.mark.usefixtures("transactional_db")
def test_panel_names_the_missing_approver_after_a_vote(scenario: Scenario) -> None:
    rollback = scenario.propose()
    worker.write_heartbeat()
    approval_request = rollback.approval_request
    ballot = Ballot(
        "approve",
        rollback.plan_hash,
        accepts=list_statements(approval_request),
        confirm=approval_request.confirmation_text,
    )
    vote_on_run(rollback, ballot, by=scenario.ava)

    assert "Waiting for Cleo" in render_panel(scenario.ava, rollback)
    assert f"{scenario.ava.name} approved." in render_panel(scenario.rae, rollback)
