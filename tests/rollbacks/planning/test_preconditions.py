"""Read-only checks that precede the first change are evaluated while planning."""

from __future__ import annotations

import pytest

from apps.deployments.models import EnvironmentConnection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import preconditions
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]

PLAYBOOK = """
version: 1
slug: guarded
name: Guarded
approvals: {all_of: [founder, client-success-lead]}
inputs: {prefix: {title: Prefix}}
steps:
  - {name: Announce, use: chat.post, with: {text: Rolling back}}
  - {name: Precondition, %s}
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Fails until the rollback, check: {path: /api/health, status: 299}}
"""
KEYS_EXIST = 'check: {use: cache.key_count, with: {prefix: "{inputs.prefix}", at_least: 1}}'


def get_finding_level(rollback: Rollback) -> str:
    (level,) = [finding["level"] for finding in rollback.plan.findings if "(Precondition)" in finding["text"]]
    return level


def test_failed_precondition_blocks_the_proposal_and_keeps_the_input(scenario: Scenario) -> None:
    scenario.publish(PLAYBOOK % KEYS_EXIST)
    browser = sign_in(scenario.rae)
    form = {"incident": scenario.incident.pk, "playbook": "guarded", "target": scenario.good.pk}
    response = browser.post("/rollbacks/new/", {**form, "input-prefix": "shrae:"})
    assert (response.status_code, response.context["inputs"][0]["value"]) == (422, "shrae:")
    assert not Rollback.objects.exists()
    browser.post("/rollbacks/new/", {**form, "input-prefix": "share:"})
    assert get_finding_level(Rollback.objects.get()) == "ok"


@pytest.mark.parametrize(
    ("step", "fault"),
    [
        (KEYS_EXIST, {"kind": "hang_before", "slug": "upstash", "seconds": 2}),
        (KEYS_EXIST, {"kind": "status", "slug": "upstash", "status": 401}),
        (f"{KEYS_EXIST}, on_failure: ask", None),
        ("check: {path: /api/health}", {"kind": "status", "slug": "site", "status": 503}),
    ],
    ids=["no response", "denied", "an operator decides", "service is failing"],
)
def test_inconclusive_precondition_only_warns(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch, step: str, fault: dict[str, object] | None
) -> None:
    monkeypatch.setattr(preconditions, "TIMEOUT_SECONDS", 0.5)
    if fault:
        scenario.outside.inject_fault(**fault, reads=True, times=9)
    assert get_finding_level(scenario.propose(PLAYBOOK % step, prefix="shrae:")) == "warning"


def test_failure_that_may_pass_while_the_step_waits_only_warns(scenario: Scenario) -> None:
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="http")
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=connection
    )
    scenario.outside.inject_fault(kind="status", slug="http", status=503, reads=True, times=9)
    rollback = scenario.propose(PLAYBOOK % "check: {use: code.check, with: {path: /health}}", prefix="share:")
    assert get_finding_level(rollback) == "warning"
