"""Long-running calls: kept leased by heartbeats, shown in progress, cancellable and never repeated."""

from __future__ import annotations

import hashlib
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import EnvironmentConnection
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.reconciler import evaluate_observations
from apps.rollbacks.models import Rollback
from rollback_portal.adapters.command.provider import RUN
from rollback_portal.sdk.contract import Observation, ObservedState
from tests.accounts.factories import PersonFactory
from tests.faults.scenario_helpers import background_worker
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

MIGRATE_PLAYBOOK = """
version: 1
slug: migrate-down
name: Take the migration back
approvals: {all_of: [cto]}
steps:
  - {name: Take it back, use: database.run, with: {command: down}}
"""
SLOW_SCRIPT = """
import pathlib, sys, time
print("dropping a column", flush=True)
while not pathlib.Path("go-on").exists():
    time.sleep(0.02)
print("done")
"""


@pytest.fixture
def slow_rollback(scenario: Scenario, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Rollback:
    """A run whose command blocks until a marker file exists, with a lease short enough to expire meanwhile."""
    settings.ENGINE_LEASE_SECONDS, settings.ENGINE_HEARTBEAT_SECONDS = 1.5, 0.2
    settings.ENGINE_CALL_SECONDS = 0.5
    (tmp_path / "down").write_text(f"#!{sys.executable} -I\n{SLOW_SCRIPT}")
    (tmp_path / "down").chmod(0o755)
    commands_file = tmp_path / "commands.toml"
    commands_file.write_text(
        f'[shop]\nkey_sha256 = "{hashlib.sha256(b"the-key").hexdigest()}"\ndirectory = "{tmp_path}"\n'
        f'[shop.commands.down]\nargv = ["{tmp_path}/down"]\ntimeout_seconds = 1799\n'
    )
    commands_file.chmod(0o600)
    monkeypatch.setenv("COMMANDS_FILE", str(commands_file))
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="command",
        settings={"place": "shop"},
        credentials={"key": "the-key"},
    )
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="database", connection=connection
    )
    theo: Person = PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])
    rollback = scenario.propose(MIGRATE_PLAYBOOK)
    approval_request = rollback.approval_request
    lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve", rollback.plan_hash, accepts=approval_request.losses, confirm=approval_request.confirmation_text
        ),
        by=theo,
    )
    return rollback


def wait_for_output(rollback: Rollback) -> None:
    """Wait until the command's first output line is stored on the step."""
    deadline = time.monotonic() + 20
    while not rollback.steps.get().readings:
        assert time.monotonic() < deadline, "Timed out waiting for the command's output."
        time.sleep(0.05)  # the heartbeat thread writes it


def test_call_outlasting_lease_keeps_worker_and_shows_progress(
    scenario: Scenario, slow_rollback: Rollback, tmp_path: Path
) -> None:
    with background_worker(slow_rollback):
        wait_for_output(slow_rollback)
        time.sleep(2.0)  # longer than an unrenewed lease
        page = sign_in(scenario.ava, force=True).get(f"/rollbacks/{slow_rollback.pk}/").content.decode()
        (tmp_path / "go-on").touch()
    assert "dropping a column" in page
    assert "(limit: 30m)" in page
    assert "Cancelling kills the command and its child processes within seconds" in page
    slow_rollback.refresh_from_db()
    assert (slow_rollback.state, slow_rollback.fence) == ("succeeded", 1)  # the lease was acquired only once
    assert slow_rollback.attempts.get().state == "succeeded"


def test_cancellation_kills_command_and_reports_unknown_outcome(scenario: Scenario, slow_rollback: Rollback) -> None:
    with background_worker(slow_rollback):
        wait_for_output(slow_rollback)
        lifecycle.cancel(slow_rollback, by=scenario.rae, reason="It locks the shop")
    slow_rollback = scenario.run(slow_rollback)
    assert slow_rollback.state == "cancelled"
    assert "Outcome unknown: step 1" in slow_rollback.reason
    evidence = slow_rollback.attempts.get().evidence
    assert "The rollback was cancelled." in evidence["message"]


def test_call_of_dead_worker_gets_settle_time_before_verdict() -> None:
    ended_at = datetime(2026, 3, 1, tzinfo=UTC)
    unreadable = Observation(ObservedState.UNREADABLE, "It cannot be read.")
    early_verdict = evaluate_observations(RUN, {}, [(ended_at + timedelta(seconds=0.5), unreadable)], ended_at)
    assert (early_verdict.state, early_verdict.poll_in_seconds) == ("", RUN.settle_seconds - 0.5)
    assert (
        evaluate_observations(RUN, {}, [(ended_at + timedelta(seconds=RUN.settle_seconds), unreadable)], ended_at).state
        == "conflict"
    )
