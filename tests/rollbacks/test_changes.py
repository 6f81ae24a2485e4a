"""An ended run reports the changes and the data loss of the steps that ran, and nothing else."""

from __future__ import annotations

import re

import pytest

from apps.accounts.permissions import FULL_VISIBILITY
from apps.communications.runs.run_messages import format_ended_message
from apps.metrics import aggregation
from apps.metrics.definitions import LOSS_RATE
from apps.metrics.selection import Selection
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from apps.status_pages.updates.fact_check import list_data_losses
from rollback_portal.client.watching import run_lines
from tests.html import compact_html
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.changes import CACHE, DEPLOY, FAILING_CHECK, FLAG_NAMES, FLAGS, HEADER, logged_loss, start
from tests.rollbacks.support.operator_actions import unverifiable_rollback  # noqa: F401 - a fixture
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import sign_in

MANUAL = "  - {name: Load dump, human: Load it., risk: destructive, losses: [Recent orders]}\n"


def effects(run: Rollback) -> dict[int, str]:
    return {change["position"]: change["effect"] for change in serialize_rollback(run)["changes"]}


def loss_metric(scenario: Scenario) -> tuple[int, int]:
    """Return the data loss metric for the incident as (runs with data loss, all runs)."""
    day = scenario.incident.declared_at.date()
    selection = Selection(scenario.organisation, FULL_VISIBILITY, day, day, incident=scenario.incident.pk)
    loss_rate = aggregation.aggregate_metrics(selection)[aggregation.OVERALL][aggregation.OVERALL][LOSS_RATE.name]
    assert sum(case.is_in_numerator for case in aggregation.select_cases(selection, LOSS_RATE)) == loss_rate.matching
    return loss_rate.matching, loss_rate.cases


@pytest.fixture
@shared_setup
def failed(scenario: Scenario) -> Rollback:
    """A run that disabled two flags and then got a 422 from the hosting provider."""
    scenario.bad.losses = ["New links stop working"]
    scenario.bad.save(update_fields=["losses"])
    run = start(scenario, FLAGS, DEPLOY, CACHE)
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    run = scenario.run(run)
    assert [step.state for step in run.steps.all()] == ["succeeded", "failed", "pending"]
    return run


def test_summaries_list_changes_without_quoting_provider_error(failed: Rollback) -> None:
    for summary in (failed.reason, format_ended_message(failed)):
        assert failed.steps.get(position=2).message not in summary
        assert all(word in summary for word in (*FLAG_NAMES, "422"))
    assert effects(failed) == {1: "changed", 2: "unchanged", 3: "unchanged"}
    assert any(FLAG_NAMES[0] in line for line in run_lines(serialize_rollback(failed))[-4:])


def test_run_page_shows_changes_and_steps_that_never_ran(scenario: Scenario, failed: Rollback) -> None:
    response = sign_in(scenario.rae).get(f"/rollbacks/{failed.pk}/")
    page = compact_html(response)
    assert re.findall(r'data-effect="(\w+)"', page) == ["changed"]
    assert "was last seen on v2.31.0" in page
    context = response.context
    assert failed.steps.get(position=2).message not in context["failure"].lines
    assert context["steps"][2]["status_label"] == "Not run"
    assert context["steps"][1]["mark"] == "failed"


def test_steps_that_never_ran_lose_no_data(scenario: Scenario, failed: Rollback) -> None:
    assert "Cached links" in failed.approval_request.losses
    assert (logged_loss(failed), list_data_losses(scenario.incident), loss_metric(scenario)) == ("none", [], (0, 1))


def test_failed_run_reports_data_loss_of_executed_step(scenario: Scenario) -> None:
    run = scenario.run(start(scenario, CACHE, FAILING_CHECK % "halt", MANUAL))
    assert run.state == "failed"
    assert list_data_losses(scenario.incident) == [
        loss for loss in run.approval_request.losses if loss != "Recent orders"
    ]
    assert logged_loss(run).rstrip(".") == ". ".join(loss.rstrip(".") for loss in list_data_losses(scenario.incident))
    assert loss_metric(scenario) == (1, 1)


def test_most_serious_data_loss_is_listed_first(scenario: Scenario) -> None:
    scenario.bad.losses = ["New links stop working"]
    scenario.bad.save(update_fields=["losses"])
    losses = scenario.propose(HEADER + CACHE + MANUAL).approval_request.losses
    assert (losses[0], losses[1], losses[-1]) == ("Recent orders", "New links stop working", "Cached links")


def test_cancelled_manual_step_is_reported_as_unconfirmed(scenario: Scenario) -> None:
    run = scenario.run(start(scenario, FLAGS, MANUAL, CACHE))
    lifecycle.cancel(run, by=scenario.rae, reason="Fixed forward")
    run = scenario.run(run)
    assert logged_loss(run) == "Recent orders (unconfirmed)"
    assert (run.state, effects(run)) == ("cancelled", {1: "changed", 2: "unknown", 3: "unchanged"})


def test_compensated_step_is_reported_as_undone(scenario: Scenario) -> None:
    run = scenario.run(start(scenario, FLAGS, FAILING_CHECK % "compensate"))
    assert (run.state, effects(run)) == ("failed", {1: "undone"})


def test_partially_applied_step_lists_only_changed_parts(scenario: Scenario) -> None:
    run = start(scenario, FLAGS)
    scenario.outside.inject_fault("status", slug="launchdarkly", status=422, path=FLAG_NAMES[1], times=9)
    (change,) = serialize_rollback(scenario.run(run))["changes"]
    assert (change["effect"], change["parts"]) == ("partial", FLAG_NAMES[:1])


def test_cancellation_fails_a_partially_applied_step(scenario: Scenario) -> None:
    run = start(scenario, FLAGS)
    scenario.outside.inject_fault("status", slug="launchdarkly", status=429, path=FLAG_NAMES[1], times=9)
    scenario.run(run, until=lambda run: run.attempts.count() > 1)
    assert run.steps.get().state == "running"

    lifecycle.cancel(run, by=scenario.rae, reason="Fixed forward")

    assert (scenario.run(run).state, run.steps.get().state, effects(run)) == ("cancelled", "failed", {1: "partial"})


def test_ambiguous_attempt_is_reported_as_unknown(scenario: Scenario, unverifiable_rollback: Rollback) -> None:  # noqa: F811
    lifecycle.cancel(unverifiable_rollback, by=scenario.rae, reason="Fixed forward")
    assert effects(scenario.run(unverifiable_rollback)) == {1: "unknown"}
