"""Runs in an environment other than the incident's primary one, and runs whose incident was moved."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.dashboard.situation import Situation
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.environment_status import list_statuses
from apps.incidents.models import Incident
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approval_rules import evaluate_for_run
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.stage import api_client_for, browser_for
from tests.incidents.support.scope import create_member
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario

__all__ = ["api_client_for", "browser_for"]


@pytest.fixture
def staging(scenario: Scenario):
    """An environment of another service, without connections or releases."""
    service = ServiceFactory(organisation=scenario.organisation, slug="docs")
    return EnvironmentFactory(service=service, name="staging", kind="staging")


def test_moving_keeps_the_runs_environment_and_approvers(scenario: Scenario, staging, browser_for, api_client_for):
    rollback = scenario.propose(ONLY_HOSTING)
    rule, step_policy = rollback.approval_request.rule, evaluate_for_run(rollback, "rollback.step").as_plan()
    incident = scope_changes.move(scenario.incident, staging, by=scenario.rae)
    assert scope.get_environments(incident) == [staging, scenario.environment]
    with pytest.raises(ApplicationError) as raised:
        scope_changes.remove_environment(incident, scenario.environment, by=scenario.rae)
    assert raised.value.code == "unfinished_run"
    rollback = Rollback.objects.get(pk=rollback.pk)
    rollback = proposals.replan(rollback, *proposals.prepare_replan(rollback, by=scenario.rae))
    assert (rollback.approval_request.rule, rollback.approval_request.environment) == (rule, scenario.environment)
    assert evaluate_for_run(rollback, "rollback.step").as_plan() == step_policy

    member = create_member(staging.service)
    with pytest.raises(ForbiddenError):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=member)
    path, browser = f"/incidents/{incident.pk}", browser_for(member)
    pages = ("", "now/", "next/", "tab/?tab=follow-ups", "timeline/", "follow-ups/")
    responses = [browser.get(f"{path}/{page}") for page in pages]
    assert not list(browser.get(f"{path}/timeline/", {"rollback": rollback.pk}).context["entries"])
    for response in (*responses, browser.get("/"), api_client_for(member).get(f"{path}/timeline")):
        leaks = [
            text for text in (rollback.reference, str(rollback.pk), "v2.30.4") if text in response.content.decode()
        ]
        assert (response.status_code, leaks) == (200, []), response.request


def test_proposal_for_another_environment_widens_the_incident(scenario: Scenario, staging, browser_for, api_client_for):
    incident, revision = scope_changes.move(scenario.incident, staging, by=scenario.rae), scenario.publish(ONLY_HOSTING)
    browser, api = browser_for(scenario.rae), api_client_for(scenario.rae)
    query = {"incident": incident.pk, "environment": scenario.environment.pk}
    page = browser.get(reverse("rollbacks:new"), query).content.decode()
    assert ("data-widens-incident" in page, str(scenario.good.pk) in page) == (True, True)
    assert "v2.31.0" in browser.get(reverse("rollbacks:advice", args=[incident.pk]), query).content.decode()
    assert api.get(f"/incidents/{incident.pk}/advice", service="portal").json()["target"]["version"] == "v2.30.4"

    response = api.post(
        f"/incidents/{incident.pk}/rollbacks", {"playbook": revision.playbook.slug, "service": "portal"}
    )
    assert response.status_code == 201, response.content
    assert scope.get_environments(incident) == [staging, scenario.environment]
    form = {**query, "playbook": revision.playbook.slug, "target": scenario.good.pk}
    assert browser.post(reverse("rollbacks:new"), form, follow=True).status_code == 200

    rollback = scenario.run(scenario.approve(Rollback.objects.get(pk=response.json()["id"])))
    assert (rollback.state, rollback.environment) == ("succeeded", scenario.environment)
    for duplicate in Rollback.objects.filter(state="awaiting_approval"):
        lifecycle.cancel(duplicate, by=scenario.rae, reason="Proposed twice")
    incident = Incident.objects.with_related().get(pk=incident.pk)
    assert incident.state == "monitoring"
    assert [status.is_mitigated for status in list_statuses(incident)] == [False, True]
    assert Situation(incident, scenario.rae).panel.environment == staging
