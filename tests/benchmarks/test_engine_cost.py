"""Guards the results in docs/reference/benchmarks.md by asserting counts, never timings."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from unittest import mock

import pytest
from django.db import connections

from apps.playbooks.definition import catalogue
from apps.providers import registry
from apps.rollbacks.engine import loop
from apps.rollbacks.engine.worker import Poller, list_due_run_ids
from apps.rollbacks.lease import snapshot
from apps.rollbacks.planning import plan_types
from tests.benchmarks import approval, hundred, noop
from tests.benchmarks.cost import QueryProfiler
from tests.benchmarks.world import Team

COMMITS_PER_STEP = 3  # intent, outcome and verification
STATEMENTS_PER_STEP = 12
SNAPSHOTS_PER_STEP = 4  # pending, running, verifying and succeeded


@pytest.fixture
def team(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[Team]:
    """A team whose hosting connection uses the no-op provider."""
    with monkeypatch.context() as patch:
        patch.setitem(registry.BUILT_IN_PROVIDERS, noop.Noop.slug, noop.__name__)
        _clear_provider_caches()
        yield Team.make()
    _clear_provider_caches()


def _clear_provider_caches() -> None:
    registry.get_provider.cache_clear()
    catalogue.get_installed_catalogue.cache_clear()


def _profile_rollback(team: Team, steps: int) -> QueryProfiler:
    """Run a rollback with `steps` no-op steps to success and return its SQL statement and commit counts."""
    rollback = team.propose(team.playbook(steps))
    team.approve(rollback)
    cost = QueryProfiler()
    with cost.counting():
        loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert rollback.state == "succeeded", rollback.reason
    return cost


def test_commits_and_statements_per_step_are_constant(team: Team) -> None:
    _profile_rollback(team, 1)  # warm per-process caches
    short, long = _profile_rollback(team, steps=4), _profile_rollback(team, steps=16)
    extra_steps = 16 - 4  # taking the difference cancels the fixed cost of a run
    commits = (long.commits.total() - short.commits.total()) / extra_steps
    statements = (long.statements.total() - short.statements.total()) / extra_steps
    assert commits == COMMITS_PER_STEP
    assert statements == STATEMENTS_PER_STEP


def test_snapshots_and_plan_parses_per_step_are_constant(team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(noop.Noop, "actions", (replace(noop.Noop.actions[0], changes_release=True),))
    _clear_provider_caches()
    snapshot_counts, parse_counts = [], []
    for steps in (2, 8):
        rollback = team.propose(team.playbook(steps))
        team.approve(rollback)
        with (
            mock.patch.object(snapshot, "_snapshot_step", wraps=snapshot._snapshot_step) as snapshot_step,
            mock.patch.object(plan_types, "parse_plan", wraps=plan_types.parse_plan) as parse_plan,
        ):
            loop.advance(rollback.pk)
        snapshot_counts.append(snapshot_step.call_count)
        parse_counts.append(parse_plan.call_count)
    assert (snapshot_counts[1] - snapshot_counts[0]) / (8 - 2) == SNAPSHOTS_PER_STEP
    assert parse_counts[0] == parse_counts[1]


def test_last_approval_stays_within_its_statements_and_commits(team: Team) -> None:
    rollback = team.propose(team.playbook(1))
    cost = approval.profile_approval(team, rollback)
    assert rollback.pk in list_due_run_ids()
    assert cost.statements.total() <= approval.MAX_STATEMENTS
    assert 1 <= cost.commits.total() <= approval.MAX_COMMITS


def test_concurrent_rollbacks_succeed_without_losing_leases(team: Team, settings: Any) -> None:
    settings.ENGINE_POLL_SECONDS = 0.2
    steps, rollbacks = 3, 8
    revision = team.playbook(steps)
    proposed = [team.propose(revision) for _ in range(rollbacks)]
    started_at, workers = time.time(), [Poller(), Poller()]
    for worker in workers:
        worker.start()
    try:
        for rollback in proposed:
            team.approve(rollback)
        hundred.wait_until_finished(team, 300)
    finally:
        for worker in workers:
            worker.stop()
            for thread in worker.loop_threads:  # a periodic task still in progress would deadlock with the flush
                thread.join()
        connections.close_all()
    summary = hundred.summarise(team, steps, started_at)
    assert summary.states == {"succeeded": rollbacks}
    assert summary.takeovers == 0
    assert summary.attempts == rollbacks * steps
