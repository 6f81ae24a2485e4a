"""Checks that need a public URL are skipped, with a warning, when the environment has none."""

from __future__ import annotations

import json
from typing import Any

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.services import lifecycle
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.checks.support.probing import probe_environment
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario

pytestmark = pytest.mark.core

FOLLOW_UP = """
verification:
  - title: The first hour
    until_minutes: 60
    checks:
      - {name: Follow-up, check: {path: /api/health}}
"""


def remove_public_url(scenario: Scenario, **changes: Any) -> None:
    lifecycle.change_environment(scenario.environment, by=SYSTEM, public_url="", **changes)
    scenario.incident.refresh_from_db()


def load_plan_json(rollback: Rollback) -> dict[str, Any]:
    return json.loads(bytes(rollback.plan.canonical))


def list_warnings(rollback: Rollback) -> list[str]:
    return [finding["text"] for finding in rollback.plan.findings if finding["level"] == "warning"]


@pytest.mark.parametrize("check", ["{path: /, status: 200}", '{url: "SITE/?origin={environment.url}"}'])
def test_rollback_succeeds_and_skipped_checks_are_not_counted(scenario: Scenario, check: str) -> None:
    check = check.replace("SITE", scenario.environment.public_url)
    remove_public_url(scenario, version_endpoint={})
    rollback = scenario.propose(f"{ONLY_HOSTING}  - {{name: Smoke test, check: {check}}}\n{FOLLOW_UP}")

    assert [skipped["name"] for skipped in load_plan_json(rollback).get("left_out", [])] == ["Smoke test", "Follow-up"]
    for name in ("Smoke test", "Follow-up"):
        assert any(name in warning for warning in list_warnings(rollback))
    rollback = scenario.run(scenario.approve(rollback))
    assert rollback.state == "succeeded"
    assert [step.kind for step in rollback.steps.all()] == ["action"]
    assert not rollback.stages.exists()


def test_version_and_error_rate_checks_are_skipped_after_the_url_was_removed(scenario: Scenario) -> None:
    probe_environment(scenario.environment)
    remove_public_url(scenario)
    rollback = scenario.propose(ONLY_HOSTING)

    assert [step["kind"] for step in load_plan_json(rollback)["steps"]] == ["action"]
    assert "verification" not in load_plan_json(rollback)
    assert len(load_plan_json(rollback)["left_out"]) == 2
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"


def test_check_with_its_own_url_is_kept(scenario: Scenario) -> None:
    url = f"{scenario.environment.public_url}/api/health"
    remove_public_url(scenario, version_endpoint={})
    plan = load_plan_json(scenario.propose(f'{ONLY_HOSTING}  - {{name: Smoke test, check: {{url: "{url}"}}}}\n'))

    assert [step["kind"] for step in plan["steps"]] == ["action", "check"]
    assert "left_out" not in plan


def test_skipping_a_check_never_drops_its_approval(scenario: Scenario) -> None:
    remove_public_url(scenario)
    with pytest.raises(InvalidInputError) as exc_info:
        scenario.propose(
            f"{ONLY_HOSTING}  - {{name: Smoke test, check: {{path: /}}, approvals: {{all_of: [founder]}}}}\n"
        )
    assert exc_info.value.code == "public_url_required"
