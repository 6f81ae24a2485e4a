"""An ended run reports the changes and the data loss of the steps that ran, and nothing else."""

from __future__ import annotations

import re

import pytest

from apps.accounts.visibility import EVERYTHING
from apps.communications.notifications.run_messages import ended_text
from apps.communications.updates.fact_check import losses_of
from apps.metrics import counts
from apps.metrics.measures import LOSS
from apps.metrics.selection import Chosen
from apps.rollbacks import contributions, lifecycle
from apps.rollbacks.api.as_json import as_json, log_row, logged
from apps.rollbacks.models import Rollback
from apps.rollbacks.views import run_page
from rollback_portal.client.watching import run_lines
from tests.accounts.conftest import sign_in
from tests.html import html_of
from tests.rollbacks.conftest import Stage
from tests.rollbacks.test_operating import unseen  # noqa: F401 - a fixture

HEADER = "version: 1\nslug: steps\nname: Steps\napprovals: {all_of: [founder, client-success-lead]}\nsteps:\n"
FLAGS = '  - {name: Disable flags, use: flags.flags_off, with: {flags: "{release.flags}"}}\n'
DEPLOY = '  - {name: Switch deployment, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
CACHE = '  - {name: Clear cache, use: cache.delete_prefix, with: {prefix: "share:"}, losses: [Cached links]}\n'
MANUAL = "  - {name: Load dump, human: Load it., risk: destructive, losses: [Recent orders]}\n"
FAILING_CHECK = "  - {name: Check, check: {path: /api/health, status: 299, within_seconds: 1}, on_failure: %s}\n"
FLAG_NAMES = ["new-share-links", "share-signing-v2"]


def start(stage: Stage, *steps: str) -> Rollback:
    return stage.approve(stage.propose(HEADER + "".join(steps)))


def effects(run: Rollback) -> dict[int, str]:
    return {change["position"]: change["effect"] for change in as_json(run)["changes"]}


def logged_loss(run: Rollback) -> str:
    return log_row(logged(Rollback.objects.all()).get(pk=run.pk))["data_loss"]


def loss_metric(stage: Stage) -> tuple[int, int]:
    day = stage.incident.declared_at.date()
    chosen = Chosen(stage.organisation, EVERYTHING, day, day, incident=stage.incident.pk)
    counted = counts.counted(chosen)[counts.WHOLE][counts.WHOLE][LOSS.name]
    assert sum(case.good for case in counts.cases(chosen, LOSS)) == counted.good
    return counted.good, counted.cases


@pytest.fixture
def failed(stage: Stage) -> Rollback:
    """A run that disabled two flags and then got a 403 from the hosting provider."""
    stage.bad.losses = ["New links stop working"]
    stage.bad.save(update_fields=["losses"])
    run = start(stage, FLAGS, DEPLOY, CACHE)
    stage.outside.fault(kind="status", slug="vercel", status=403, times=9)
    run = stage.run(run)
    assert [step.state for step in run.steps.all()] == ["succeeded", "failed", "pending"]
    return run


def test_summaries_name_the_changes_instead_of_quoting_the_refused_request(stage: Stage, failed: Rollback) -> None:
    next_step = contributions.next_step(stage.incident, None)
    for summary in (failed.reason, ended_text(failed), str(next_step)):
        assert failed.steps.get(position=2).message not in summary
        assert all(word in summary for word in (*FLAG_NAMES, "403"))
    assert effects(failed) == {1: "changed", 2: "unchanged", 3: "unchanged"}
    assert FLAG_NAMES[0] in run_lines(as_json(failed))[-1]


def test_run_page_shows_changes_and_steps_that_never_ran(stage: Stage, failed: Rollback) -> None:
    page = html_of(sign_in(stage.rae).get(f"/rollbacks/{failed.pk}/"))
    assert "production not changed" not in page
    assert re.findall(r'data-effect="(\w+)"', page) == ["changed", "unchanged"]
    context = run_page.context(failed)
    assert failed.steps.get(position=2).message not in context["lead"]
    assert context["steps"][2]["word"] == "Not run"
    assert [lamp["name"] for lamp in context["steps"][1]["lamps"]][1] == "Not accepted"


def test_steps_that_never_ran_lose_no_data(stage: Stage, failed: Rollback) -> None:
    assert "Cached links" in failed.question.losses
    assert (logged_loss(failed), losses_of(stage.incident), loss_metric(stage)) == ("none", [], (0, 1))


def test_a_failed_run_reports_the_loss_of_a_step_that_ran(stage: Stage) -> None:
    run = stage.run(start(stage, CACHE, FAILING_CHECK % "halt", MANUAL))
    assert run.state == "failed"
    assert losses_of(stage.incident) == [loss for loss in run.question.losses if loss != "Recent orders"]
    assert (logged_loss(run), loss_metric(stage)) == ("; ".join(losses_of(stage.incident)), (1, 1))


def test_a_manual_step_may_have_run_before_the_cancellation(stage: Stage) -> None:
    run = stage.run(start(stage, FLAGS, MANUAL, CACHE))
    lifecycle.cancel(run, by=stage.rae, reason="Fixed forward")
    run = stage.run(run)
    assert logged_loss(run) == "Recent orders (unconfirmed)"
    assert (run.state, effects(run)) == ("cancelled", {1: "changed", 2: "unknown", 3: "unchanged"})


def test_a_compensated_step_is_not_reported_as_in_effect(stage: Stage) -> None:
    run = stage.run(start(stage, FLAGS, FAILING_CHECK % "compensate"))
    assert (run.state, effects(run)) == ("failed", {1: "undone"})


def test_a_partly_applied_step_names_only_the_parts_that_changed(stage: Stage) -> None:
    run = start(stage, FLAGS)
    stage.outside.fault("status", slug="launchdarkly", status=422, path=FLAG_NAMES[1], times=9)
    (change,) = as_json(stage.run(run))["changes"]
    assert (change["effect"], change["parts"]) == ("partial", FLAG_NAMES[:1])


def test_an_ambiguous_attempt_is_reported_as_unknown(stage: Stage, unseen: Rollback) -> None:  # noqa: F811
    lifecycle.cancel(unseen, by=stage.rae, reason="Fixed forward")
    assert effects(stage.run(unseen)) == {1: "unknown"}
