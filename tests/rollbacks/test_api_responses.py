"""The responses of the rollback operations match their schemas in the OpenAPI document."""

from __future__ import annotations

from typing import Any

import jsonschema
import pytest

from apps.accounts.models import Person
from apps.portal.api.root import api
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.fleet import Fleet
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core


def call(person: Person, method: str, route: str, body: Any = None, query: str = "", **path_params: Any) -> Any:
    """Call an operation and return its body, after validating it against the documented schema."""
    route = f"/api/v1{route}"
    send = getattr(make_api_client(person), method)
    response = send(f"{route.format(**path_params)}?{query}", body or {}, content_type="application/json")
    assert response.status_code < 300, response.content
    document = api.get_openapi_schema()
    documented = document["paths"][route][method]["responses"][response.status_code]
    schema = {**documented["content"]["application/json"]["schema"], "components": document["components"]}
    jsonschema.Draft202012Validator(schema).validate(response.json())
    return response.json()


def test_run_from_replanning_to_the_log(scenario: Scenario) -> None:
    run = scenario.propose()
    replanned = call(scenario.rae, "post", "/rollbacks/{id}/plans", id=run.pk)
    vote = {"decision": "approve", "plan_hash": replanned["plan_hash"], "accepts": replanned["losses"]}
    for approver in (scenario.ava, scenario.cleo):
        call(approver, "post", "/rollbacks/{id}/approvals", {**vote, "confirm": replanned["confirm"]}, id=run.pk)
    assert call(scenario.rae, "post", "/rollbacks/{id}/pause", {"reason": "Wait"}, id=run.pk)["pause_requested"]
    assert "approval" not in call(scenario.rae, "post", "/rollbacks/{id}/resume", {"reason": "Go"}, id=run.pk)
    scenario.run(run)

    assert call(scenario.rae, "get", "/rollbacks/{id}", id=run.pk)["steps_by_outcome"]["applied"] == [1, 2, 3, 4, 5]
    assert len(call(scenario.rae, "get", "/rollbacks/{id}/plan", id=run.pk)["steps"]) == 5
    assert call(scenario.rae, "get", "/rollback-log")["items"][0]["approved_by"] == "Ava, Cleo"


@pytest.mark.parametrize("action", ["retry", "skip", "mark-done"])
def test_step_action_names_its_approval_request_if_it_needs_one(
    scenario: Scenario, stuck_rollback: Rollback, second_operator: Person, action: str
) -> None:
    route = f"/rollbacks/{{id}}/steps/{{position}}/{action}"
    body = {"reason": "Checked by hand", "evidence": "The dashboard shows the target"}
    run = call(scenario.rae, "post", route, body, id=stuck_rollback.pk, position=1)
    assert ("approval" in run) == (action != "retry")


def test_dry_run_with_provider_checks(scenario: Scenario) -> None:
    revision = scenario.publish()
    editor = PersonFactory(organisation=scenario.organisation, roles=["admin", "technical-lead"])
    route, query = "/playbooks/{slug}/revisions/{number}/dry-run", f"incident={scenario.incident.pk}"
    dry_run = call(editor, "post", route, query=query, slug=revision.playbook.slug, number=revision.number)
    assert [step["name"] for step in dry_run["steps"]] == [step["name"] for step in dry_run["plan"]["steps"]]


def test_group_is_replanned_and_cancelled(fleet: Fleet) -> None:
    stages = [[{"service": "api", "environment": name, "playbook": "hosting"} for name in ("eu", "us")]]
    group = call(fleet.rae, "post", "/incidents/{id}/rollback-groups", {"stages": stages}, id=fleet.incident.pk)
    assert call(fleet.rae, "post", "/rollback-groups/{id}/plans", id=group["id"])["approvals"]["given"] == []
    cancelled = call(fleet.rae, "post", "/rollback-groups/{id}/cancellation", {"reason": "Fixed"}, id=group["id"])
    assert cancelled["state"] == "cancelled"
