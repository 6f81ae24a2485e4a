"""One run changes an environment at a time: later runs queue, and a monitoring-only run is superseded."""

from __future__ import annotations

import pytest
from django.db import DatabaseError

from apps.rollbacks import environment_queue
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.flags import FLAGS_ONLY

pytestmark = pytest.mark.core

MONITORING_PLAYBOOK = (
    ONLY_HOSTING + "  - {name: Stays healthy, check: {path: /api/health, holds_minutes: 15, within_seconds: 600}}\n"
)


def test_monitoring_only_run_is_superseded_and_reports_progress(scenario: Scenario) -> None:
    monitoring_run = scenario.approve(scenario.propose(MONITORING_PLAYBOOK))
    scenario.run(monitoring_run, until=lambda run: bool(run.steps.get(position=2).hold_progress))
    scenario.incident.refresh_from_db()  # reload the live release
    next_run = scenario.approve(scenario.propose(ONLY_HOSTING, target=scenario.bad))
    assert scenario.run(next_run).state == "succeeded"
    monitoring_run.refresh_from_db()
    assert monitoring_run.state == "superseded"
    assert (
        f"{next_run.reference} started before monitoring finished. “Stays healthy” had been passing for"
        in monitoring_run.reason
    )
    assert [step.state for step in monitoring_run.steps.all()] == ["succeeded", "skipped"]


def test_run_with_pending_changes_cannot_be_superseded(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(MONITORING_PLAYBOOK))
    assert environment_queue.list_runs_ahead(rollback) == []
    scenario.outside.inject_fault(kind="reset_before", slug="vercel")
    scenario.run(rollback, until=lambda run: run.attempts.filter(state="ambiguous").exists())
    assert not rollback.is_only_monitoring()
    with pytest.raises(DatabaseError, match="can be superseded"):
        Rollback.objects.filter(pk=rollback.pk).update(state="superseded")


def test_queued_runs_wait_in_order_and_stale_plan_is_cancelled(scenario: Scenario) -> None:
    first_run = scenario.approve(scenario.propose(FLAGS_ONLY))
    second_run, third_run = (
        scenario.approve(rollback)
        for rollback in [scenario.propose(ONLY_HOSTING), scenario.propose(MONITORING_PLAYBOOK)]
    )
    loop.advance(second_run.pk)
    second_run.refresh_from_db()
    assert (second_run.state, third_run.state) == ("queued", "queued")
    # The second run changes production, which invalidates the third run's plan.
    assert [scenario.run(run).state for run in (first_run, second_run, third_run)] == [
        "succeeded",
        "succeeded",
        "cancelled",
    ]
    assert "The environment changed while this run was queued. The run changed nothing." in third_run.reason
