"""A client generated from the OpenAPI document can run a rollback, using only its typed models."""

from __future__ import annotations

import importlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.rollbacks.models import Rollback
from tests.accounts.factories import TokenFactory
from tests.accounts.live_server import run_server
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario

pytestmark = pytest.mark.slow

PACKAGE = "generated_portal_client"


@pytest.fixture
def portal_url(scenario: Scenario) -> Iterator[str]:
    with run_server() as port:
        yield f"http://127.0.0.1:{port}"


@pytest.fixture
def models(portal_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Generate the client from the served document, and return its `models` package."""
    config_path = tmp_path / "config.json"
    config = {"post_hooks": [], "http_timeout": 90}  # the default hooks only format the code
    config_path.write_text(json.dumps(config))
    command = [
        *(sys.executable, "-m", "openapi_python_client", "generate", "--meta", "none"),
        *("--url", f"{portal_url}/api/v1/openapi.json"),
        *("--config", config_path, "--output-path", tmp_path / PACKAGE),
    ]
    result = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stderr
    monkeypatch.syspath_prepend(tmp_path)
    return importlib.import_module(f"{PACKAGE}.models")


def test_generated_client_runs_a_rollback(scenario: Scenario, portal_url: str, models: ModuleType) -> None:
    def call(person: Person, operation: str, **arguments: Any) -> Any:
        """Call an operation, given as `tag.operation_id`, and return the parsed response."""
        token = TokenFactory(person=person).secret
        endpoint = importlib.import_module(f"{PACKAGE}.api.{operation}")
        with importlib.import_module(PACKAGE).AuthenticatedClient(portal_url, token=token) as client:
            response = endpoint.sync_detailed(client=client, **arguments)
        assert response.status_code < 300, response.content
        return response.parsed

    playbook = scenario.publish(ONLY_HOSTING).playbook
    new_incident = models.NewIncident(title="Uploads fail", severity="P1", service="portal", environment="production")
    incident = call(scenario.rae, "incidents.create_incident", body=new_incident)

    proposal = models.NewRollback(playbook=playbook.slug)
    rollback = call(scenario.rae, "rollbacks.create_rollback", id=incident.id, body=proposal)
    assert rollback.state is models.RollbackState.AWAITING_APPROVAL
    assert (rollback.previous.version, rollback.target.version) == ("v2.31.0", "v2.30.4")
    plan = call(scenario.ava, "rollbacks.get_plan", id=rollback.id)
    assert [step.action for step in plan.steps] == ["rollback"]

    vote = models.NewVote(
        decision=models.NewVoteDecision.APPROVE,
        plan_hash=rollback.plan_hash,
        accepts=rollback.losses + rollback.risks,
        confirm=rollback.confirm,
    )
    for approver in (scenario.ava, scenario.cleo):
        rollback = call(approver, "rollbacks.create_approval", id=rollback.id, body=vote)
    assert [approval.name for approval in rollback.approvals.given] == ["Ava", "Cleo"]

    def has_finished(_: Rollback) -> bool:
        return call(scenario.rae, "rollbacks.get_rollback", id=rollback.id).timings.finished_at is not None

    scenario.run(Rollback.objects.get(pk=rollback.id), until=has_finished)
    rollback = call(scenario.rae, "rollbacks.get_rollback", id=rollback.id)
    assert rollback.state is models.RollbackState.SUCCEEDED
    assert rollback.timings.approved_at <= rollback.timings.finished_at
    (step,) = rollback.steps
    assert step.state is models.StepState.SUCCEEDED
    assert [attempt.state for attempt in step.attempts] == ["succeeded"]
    assert step.indicators["serving"].state == "done"
