"""A call that may take minutes: held by heartbeats, shown while it runs, ended when it has to end, never repeated."""

from __future__ import annotations

import hashlib
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.deployments.models import EnvironmentConnection
from apps.providers.adapters.command.provider import RUN
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.reconciler import judge
from apps.rollbacks.models import Rollback
from rollback_portal.sdk.contract import Observation, Seen
from tests.accounts.factories import PersonFactory
from tests.faults.acting import worker
from tests.playbooks.conftest import browser
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Stage

MIGRATE = """
version: 1
slug: migrate-down
name: Take the migration back
approvals: {all_of: [cto]}
steps:
  - {name: Take it back, use: database.run, with: {command: down}}
"""
SLOW = """
import pathlib, sys, time
print("dropping a column", flush=True)
while not pathlib.Path("go-on").exists():
    time.sleep(0.02)
print("done")
"""


@pytest.fixture
def slow(stage: Stage, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Rollback:
    """A run whose one command takes until it is told to go on, with clocks so quick that a lease would run out."""
    settings.ENGINE_LEASE_SECONDS, settings.ENGINE_HEARTBEAT_SECONDS = 1.5, 0.2
    settings.ENGINE_CALL_SECONDS = 0.5
    (tmp_path / "down").write_text(f"#!{sys.executable} -I\n{SLOW}")
    (tmp_path / "down").chmod(0o755)
    file = tmp_path / "commands.toml"
    file.write_text(
        f'[shop]\nkey_sha256 = "{hashlib.sha256(b"the-key").hexdigest()}"\ndirectory = "{tmp_path}"\n'
        f'[shop.commands.down]\nargv = ["{tmp_path}/down"]\ntimeout_seconds = 1799\n'
    )
    file.chmod(0o600)
    monkeypatch.setenv("COMMANDS_FILE", str(file))
    connection = ConnectionFactory(
        organisation=stage.organisation, provider="command", settings={"place": "shop"}, credentials={"key": "the-key"}
    )
    EnvironmentConnection.objects.create(
        organisation=stage.organisation, environment=stage.environment, role="database", connection=connection
    )
    theo: Person = PersonFactory(organisation=stage.organisation, name="Theo", roles=["cto"])
    rollback = stage.propose(MIGRATE)
    question = rollback.question
    lifecycle.vote(
        rollback, by=theo, decision="approve", plan_hash=rollback.plan_hash, accepts=question.losses,
        confirm=question.confirm,
    )  # fmt: skip
    return rollback


def wait_for_its_line(rollback: Rollback) -> None:
    """Wait until the page could show what the command says."""
    until = time.monotonic() + 20
    while not rollback.steps.get().proof:
        assert time.monotonic() < until, "The command's line was never written."
        time.sleep(0.05)  # the heart of another thread writes it


def test_it_runs_longer_than_a_lease_in_one_hand_and_shows_how_far_it_is(
    stage: Stage, slow: Rollback, tmp_path: Path
) -> None:
    with worker(slow):
        wait_for_its_line(slow)
        time.sleep(2.0)  # longer than a lease that nobody renews
        page = browser(stage.ava).get(f"/rollbacks/{slow.pk}/").content.decode()
        (tmp_path / "go-on").touch()
    assert "dropping a column" in page
    assert "of at most 30 min" in page
    assert "Cancelling ends the command within seconds" in page
    slow.refresh_from_db()
    assert (slow.state, slow.fence) == ("succeeded", 1)
    assert slow.attempts.get().state == "succeeded"


def test_cancelling_ends_it_and_says_that_nobody_knows_how_far_it_came(stage: Stage, slow: Rollback) -> None:
    with worker(slow):
        wait_for_its_line(slow)
        lifecycle.cancel(slow, by=stage.rae, reason="It locks the shop")
    slow = stage.run(slow)
    assert slow.state == "cancelled"
    assert "Unclear: step 1" in slow.reason
    said = slow.attempts.get().evidence
    assert "Its rollback was cancelled." in said["message"]


def test_after_its_worker_has_died_it_is_left_the_time_to_end_before_anybody_decides() -> None:
    ended = datetime(2026, 3, 1, tzinfo=UTC)
    unseen = Observation(Seen.UNREADABLE, "It cannot be read.")
    early = judge(RUN, {}, [(ended + timedelta(seconds=0.5), unseen)], ended)
    assert (early.state, early.look_again_in_seconds) == ("", RUN.settle_seconds - 0.5)
    assert judge(RUN, {}, [(ended + timedelta(seconds=RUN.settle_seconds), unseen)], ended).state == "conflict"
