"""Provider check steps are planned like actions and polled until they pass or time out."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.playbooks import library
from apps.rollbacks.interventions import diagnosis, options
from apps.rollbacks.models import LogLine, Rollback
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification import provider_checks
from tests.adapters.support.foreign import FakeVendor, running_vendor
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

METRIC_CHECK_PLAYBOOK = """
version: 1
slug: asks
name: Asks
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Errors stay low
    check: {use: metrics.loss_share, with: {window_minutes: 5, below: 1}, within_seconds: 3}
"""
HEALTH_CHECK_PLAYBOOK = METRIC_CHECK_PLAYBOOK.replace(
    "use: metrics.loss_share, with: {window_minutes: 5, below: 1}", "use: metrics.health, with: {part: api}"
)


@pytest.fixture
def vendor(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeVendor]:
    """A stub metrics vendor connected to the environment."""
    with running_vendor(monkeypatch) as vendor:
        connection = ConnectionFactory(
            organisation=scenario.organisation,
            provider="foreign",
            base_url=vendor.url,
            credentials={"token": "a-token"},
        )
        EnvironmentConnection.objects.create(
            organisation=scenario.organisation, environment=scenario.environment, role="metrics", connection=connection
        )
        yield vendor


def get_first_planned_step(rollback: Rollback) -> dict[str, Any]:
    return json.loads(bytes(rollback.plan.canonical))["steps"][0]


def test_plan_includes_connection_and_check_parameters(scenario: Any, vendor: FakeVendor) -> None:
    rollback = scenario.propose(METRIC_CHECK_PLAYBOOK)
    planned_step = get_first_planned_step(rollback)
    connection = scenario.environment.connections.get(role="metrics").connection
    assert planned_step["kind"] == "check"
    assert planned_step["provider"] == "foreign"
    assert planned_step["connection"] == {"id": str(connection.pk), "version": 1}
    assert planned_step["check"]["name"] == "loss_share"
    assert planned_step["check"]["parameters"] == {"window_minutes": 5, "below": 1}
    assert planned_step["gives_up_seconds"] == 3
    page = sign_in(scenario.ava, force=True).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Share of failed requests over 5 min, below 1%" in page


def test_passing_check_stores_reading_as_proof(scenario: Any, vendor: FakeVendor) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(METRIC_CHECK_PLAYBOOK)))
    assert rollback.state == "succeeded"
    step = rollback.steps.get()
    # The stub vendor reports 0.2% from 1,200 samples by default.
    assert step.message == "Share of failed requests: 0.2% over 5 min (1200 samples); expected below 1%."
    assert step.readings == [{"mark": "done", "text": step.message}]
    assert any("Foreign: Share of failed requests" in text for text in LogLine.objects.values_list("text", flat=True))
    assert "Foreign" in sign_in(scenario.ava, force=True).get(f"/rollbacks/{rollback.pk}/").content.decode()


def test_failing_check_fails_step_at_timeout(
    scenario: Any, vendor: FakeVendor, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Longer than `scenario.run` waits, so the run ends only if the last poll is brought forward to the timeout.
    monkeypatch.setattr(provider_checks, "get_poll_seconds", lambda planned_step: 3600)
    vendor.rate = 7.5
    rollback = scenario.run(scenario.approve(scenario.propose(METRIC_CHECK_PLAYBOOK)))
    assert rollback.state == "failed"
    step = rollback.steps.get()
    assert step.state == "failed"
    assert "7.5% over 5 min" in step.message
    assert step.readings[0]["mark"] == "failed"
    assert len(vendor.requested_paths) == 2, "polled only at the start and at the timeout"
    assert step.started_at
    assert step.finished_at
    assert (step.finished_at - step.started_at).total_seconds() >= 3, "the step does not fail before its timeout"


def test_unreadable_check_does_not_fail_before_timeout(scenario: Any, vendor: FakeVendor) -> None:
    vendor.broken = 503
    rollback = scenario.approve(scenario.propose(HEALTH_CHECK_PLAYBOOK))
    rollback = scenario.run(rollback, until=lambda run: bool(run.steps.get().readings))
    step = rollback.steps.get()
    assert step.state == "running"
    assert step.readings[0]["mark"] == "unknown"
    vendor.broken = 0
    assert scenario.run(rollback).state == "succeeded"


def test_missing_data_is_not_treated_as_healthy(scenario: Any, vendor: FakeVendor) -> None:
    vendor.rate = None
    rollback = scenario.run(scenario.approve(scenario.propose(METRIC_CHECK_PLAYBOOK)))
    assert rollback.state == "failed"
    assert "no data over 5 min" in rollback.steps.get().message


def test_diagnosis_evaluates_check(scenario: Any, vendor: FakeVendor) -> None:
    vendor.rate = 7.5
    rollback = scenario.run(scenario.approve(scenario.propose(METRIC_CHECK_PLAYBOOK)))
    step = rollback.steps.get()
    assert [(reading.mark, reading.meaning) for reading in diagnosis.fetch_readings(rollback, step)] == [
        ("failed", "mismatch")
    ]
    vendor.rate = 0.1
    assert [reading.meaning for reading in diagnosis.fetch_readings(rollback, step)] == ["as expected"]
    vendor.broken = 503
    assert [reading.meaning for reading in diagnosis.fetch_readings(rollback, step)] == ["unknown"]


@pytest.mark.parametrize(
    ("check_yaml", "expected_error"),
    [
        ("use: metrics.loss_share, with: {window_minutes: 5}", "A threshold is required"),
        ("use: metrics.guess, with: {}", "Foreign does not support the check “guess”"),
        ("use: errors.loss_share, with: {window_minutes: 5, below: 1}", "requires a connection with the errors role"),
    ],
)
def test_invalid_check_is_rejected_at_planning(
    scenario: Any, vendor: FakeVendor, monkeypatch: pytest.MonkeyPatch, check_yaml: str, expected_error: str
) -> None:
    text = METRIC_CHECK_PLAYBOOK.replace("use: metrics.loss_share, with: {window_minutes: 5, below: 1}", check_yaml)
    monkeypatch.setattr("apps.playbooks.linter.linter.RULES", ())  # as if published while it was still valid
    with pytest.raises(InvalidInputError, match=expected_error) as exc_info:
        scenario.propose(text)
    assert exc_info.value.extra["field"] == "playbook"


def test_playbook_fits_only_where_check_connections_exist(scenario: Any, vendor: FakeVendor) -> None:
    scenario.publish(METRIC_CHECK_PLAYBOOK)
    assert "asks" in library.list_applicable_slugs(scenario.environment)
    url = f"/rollbacks/new/?incident={scenario.incident.pk}"
    assert "Unavailable playbooks" not in sign_in(scenario.rae, force=True).get(url).content.decode()
    scenario.environment.connections.filter(role="metrics").delete()
    assert "asks" not in library.list_applicable_slugs(scenario.environment)
    assert "is missing connections: Metrics" in sign_in(scenario.rae, force=True).get(url).content.decode()


@pytest.mark.parametrize(("minutes", "seconds"), [(None, 5.0), (1, 5.0), (5, 10.0), (60, 30.0)])
def test_poll_interval_scales_with_metric_window(minutes: int | None, seconds: float) -> None:
    parameters = {"window_minutes": minutes} if minutes else {}
    planned_step = PlannedStep({"kind": "check", "provider": "foreign", "check": {"parameters": parameters}})
    assert provider_checks.get_poll_seconds(planned_step) == seconds


def test_retry_description_names_provider(scenario: Any, vendor: FakeVendor) -> None:
    rollback = scenario.propose(METRIC_CHECK_PLAYBOOK)
    description = options.describe_retry(rollback.steps.get(), "Foreign", may_duplicate=False)
    assert description == "Polls Foreign until the check passes or times out. Read-only."
