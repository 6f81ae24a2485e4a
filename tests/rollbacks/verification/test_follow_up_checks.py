"""Follow-up checks after a run: they run when due and raise an alert when they fail."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.checklists.models import Checklist
from apps.checks.url_checks import CheckResult
from apps.core.clock import database_now
from apps.deployments.models import SOURCE_HOST, Environment
from apps.incidents import lifecycle
from apps.notifications.models import Notification
from apps.releases.tracking.live_release import set_live
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import FollowUpStage, Rollback
from apps.rollbacks.planning import load_plan
from apps.rollbacks.verification import follow_up_checks
from apps.rollbacks.verification.follow_up_checks import CheckSample, CheckStatus, evaluate_stage
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory
from tests.health.support.evidence import report_worker
from tests.rollbacks.conftest import deploy_externally
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

START = datetime(2026, 12, 1, 3, 0, tzinfo=UTC)
END = START + timedelta(minutes=30)
MINUTE = timedelta(minutes=1)
FOLLOW_UP_PLAYBOOK = """
version: 1
slug: proven-again
name: Proven again
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Look at it, human: Look.}
verification:
  - title: The first half hour
    until_minutes: 30
    checks: [{name: It answers, check: {path: /api/health, within_seconds: 60}}]
    items: [Read what people write]
  - {title: The first day, from_minutes: 120, until_minutes: 1440, checks: [{name: Fine, check: {path: /api/health}}]}
"""


def make_observation(holds: bool | None) -> CheckSample:
    return CheckSample("It answers", holds, "Check result", MINUTE)


@pytest.mark.parametrize(
    ("holds", "failing_since", "minute", "state"),
    [
        (True, None, 5, "asking"),
        (True, None, 30, "passed"),
        (True, None, 90, "passed"),  # first polled late, and passing
        (None, None, 5, "asking"),
        (None, None, 30, "unknown"),
        (False, None, 5, "asking"),
        (False, None, 30, "asking"),  # the grace minute applies even at the end
        (False, 4.5, 5, "asking"),
        (False, 4, 5, "failed"),
        (None, 4, 5, "asking"),  # unreadable after a failure is neither a recovery nor another failure
        (None, 4, 30, "unknown"),
        (True, 4, 5, "asking"),
    ],
)
def test_stage_passes_only_if_all_checks_pass_at_its_end(
    holds: bool | None, failing_since: float | None, minute: int, state: str
) -> None:
    now = START + minute * MINUTE
    previous_results = (
        {"It answers": CheckStatus("failed", "", now, START + failing_since * MINUTE)} if failing_since else {}
    )
    verdict = evaluate_stage([make_observation(holds)], previous_results, now, START, END)
    assert verdict.state == state
    assert (verdict.next_check_at is not None and verdict.next_check_at > now) is (state == "asking")


@pytest.fixture
def rollback(scenario: Any) -> Rollback:
    """A succeeded run of FOLLOW_UP_PLAYBOOK, with the healthy release live."""
    deploy_externally(scenario, "v2.30.4")
    return create_finished_run(scenario)


@shared_setup
def create_finished_run(scenario: Any) -> Rollback:
    rollback = scenario.run(scenario.approve(scenario.propose(FOLLOW_UP_PLAYBOOK)))
    requests.request_adoption(rollback, 1, by=scenario.rae, reason="Done", evidence="Seen")
    assert scenario.run(rollback).state == "succeeded"
    return rollback


def backdate_stages(rollback: Rollback, minutes: float) -> None:
    """Backdate the unfinished follow-up stages and make those that have begun due now."""
    now, elapsed = database_now(), timedelta(minutes=minutes)
    for follow_up_stage in FollowUpStage.objects.filter(rollback=rollback, finished_at=None):
        wake_at = now if follow_up_stage.begins_at - elapsed <= now else follow_up_stage.wake_at
        check_states = {name: _backdate_check_state(row, elapsed) for name, row in follow_up_stage.results.items()}
        FollowUpStage.objects.filter(pk=follow_up_stage.pk).update(
            begins_at=follow_up_stage.begins_at - elapsed,
            ends_at=follow_up_stage.ends_at - elapsed,
            wake_at=wake_at,
            results=check_states,
        )


def _backdate_check_state(row: dict[str, Any], elapsed: timedelta) -> dict[str, Any]:
    since = row["not_since"]
    return {**row, "not_since": (datetime.fromisoformat(since) - elapsed).isoformat() if since else None}


@pytest.mark.core
def test_follow_up_checks_run_when_due_even_after_resolution(scenario: Any, rollback: Rollback) -> None:
    item = Checklist.objects.get(title="The first half hour").items.get()
    assert item.due_at == pytest.approx(rollback.finished_at + timedelta(minutes=30), abs=timedelta(seconds=5))
    lifecycle.resolve(scenario.incident, by=scenario.rae)
    # The first stage is checked once now, and passes when its 30 minutes are over.
    assert follow_up_checks.run_due_checks() == 1
    assert follow_up_checks.run_due_checks() == 0
    backdate_stages(rollback, 30)
    assert follow_up_checks.run_due_checks() == 1
    stages = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["verification"]
    assert [(follow_up_stage["state"], follow_up_stage["checks"][0]["state"]) for follow_up_stage in stages] == [
        ("passed", "passed"),
        ("waiting", "running"),
    ]
    assert stages[1]["next_at"]
    page = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).content.decode()
    assert "<dt>The first half hour</dt>" in page


def test_failed_follow_up_check_alerts_and_offers_another_rollback(scenario: Any, rollback: Rollback) -> None:
    deploy_externally(scenario, "v2.31.0")
    # A failing check fails the stage only after its one-minute grace period.
    assert follow_up_checks.run_due_checks() == 1
    assert not Event.objects.filter(kind="rollback.proof_failed").exists()
    backdate_stages(rollback, 2)
    assert follow_up_checks.run_due_checks() == 1
    assert "It answers" in Event.objects.get(kind="rollback.proof_failed").details["message"]
    consume_events()
    email = Notification.objects.get(deduplication_key__startswith="not-well:", person=scenario.rae)
    assert email.subject == "portal production: follow-up checks failed after RB-1"
    assert (
        "portal failed its follow-up checks after RB-1."
        in Notification.objects.get(deduplication_key__startswith="not-well:", person=None).text
    )
    browser = sign_in(scenario.rae)
    page = browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Follow-up checks failed: The first half hour." in page
    assert f"/rollbacks/new/?incident={scenario.incident.pk}" in page
    assert "Follow-up checks failed" in browser.get(scenario.incident.get_absolute_url()).content.decode()
    lifecycle.resolve(scenario.incident, by=scenario.rae)  # resolving acknowledges the failure
    assert "Follow-up checks failed" not in browser.get(scenario.incident.get_absolute_url()).content.decode()


@pytest.mark.parametrize(("status", "first_mark"), [(503, "unknown"), (500, "failed")])
def test_unavailable_service_may_be_deploying_for_a_minute(status: int, first_mark: str) -> None:
    result = CheckResult(ok=False, message="Failed", status=status)
    samples = [CheckSample("Health", result.passed, result.message, MINUTE, result.is_unavailable)]
    first = evaluate_stage(samples, {}, START, START, END)
    assert first.statuses["Health"].mark == first_mark
    later = evaluate_stage(samples, first.statuses, START + MINUTE, START, END)
    assert (later.state, later.statuses["Health"]) == ("failed", CheckStatus("failed", "Failed", START + MINUTE, START))


def test_new_run_supersedes_follow_up_stage(scenario: Any, rollback: Rollback) -> None:
    scenario.run(scenario.approve(scenario.propose(FOLLOW_UP_PLAYBOOK)))
    assert follow_up_checks.run_due_checks() == 1
    assert [follow_up_stage.state for follow_up_stage in rollback.stages.all()] == ["superseded", "waiting"]
    assert Event.objects.filter(kind="rollback.proof_superseded").exists()


@pytest.mark.parametrize("is_live", [True, False])
def test_release_that_starts_during_a_check_ends_the_stage(scenario: Any, rollback: Rollback, is_live: bool) -> None:
    lease = follow_up_checks._claim_stage(rollback.stages.get(position=1).pk)
    release = DeploymentFactory(environment=scenario.environment, version="v3", deployed_at=database_now())
    environment = Environment.objects.get(pk=scenario.environment.pk)
    if is_live:
        set_live(environment, release, since=database_now(), source=SOURCE_HOST)
    else:
        Environment.objects.filter(pk=environment.pk).update(desired=release)

    follow_up_checks._save_samples(lease, [CheckSample("It answers", False, "Returned 502", timedelta())])

    consume_events()
    stage = rollback.stages.get(position=1)
    assert (stage.state, stage.message) == ("superseded", "v3 went live." if is_live else "v3 started deploying.")
    assert not Notification.objects.filter(deduplication_key__startswith="not-well:").exists()
    assert stage.message in sign_in(scenario.rae).get(rollback.get_absolute_url()).text


def test_passing_checks_do_not_confirm_a_service_whose_worker_crashes(scenario: Any, rollback: Rollback) -> None:
    report_worker(Environment.objects.get(pk=scenario.environment.pk), is_crashing=True)
    backdate_stages(rollback, 30)
    follow_up_checks.run_due_checks()
    assert rollback.stages.get(position=1).state == "unknown"
    assert "at that time: worker is crashing" in sign_in(scenario.rae).get(rollback.get_absolute_url()).text


def test_concurrent_workers_write_one_result(scenario: Any, rollback: Rollback) -> None:
    first_claim = follow_up_checks._claim_stage(FollowUpStage.objects.get(rollback=rollback, position=1).pk)
    assert first_claim
    assert follow_up_checks.run_due_checks() == 0
    FollowUpStage.objects.filter(pk=first_claim.row.pk).update(wake_at=database_now())  # the first claim timed out
    assert follow_up_checks.run_due_checks() == 1
    # The first worker's late result is discarded.
    event_count = Event.objects.filter(kind="rollback.proof_seen").count()
    follow_up_checks._save_samples(first_claim, [make_observation(False)])
    assert Event.objects.filter(kind="rollback.proof_seen").count() == event_count


def test_checks_with_the_same_name_keep_separate_results(scenario: Any) -> None:
    run = scenario.propose(FOLLOW_UP_PLAYBOOK)
    stage = load_plan(run)["verification"][0]
    follow_up_checks.create_stages(run, [{**stage, "checks": stage["checks"] * 2}])
    assert [check["name"] for check in run.stages.get().checks] == ["It answers", "It answers (2)"]
