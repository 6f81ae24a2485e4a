"""Evidence collected from real runs is complete: valid runs pass, and leaked secrets are found."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from apps.deployments.freezes import lifting, start_freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.timeline.audit_log import SYSTEM
from tests.faults.checker import find_violations, list_needless_escalations
from tests.faults.collecting import collect, fetch_journal
from tests.faults.evidence_files import read_anchors, read_history
from tests.faults.scenario_helpers import CHAT_STEP, ONE_FLAG, build_playbook
from tests.rollbacks.conftest import PLAYBOOK, scenario

__all__ = ["scenario"]
TOKEN = "vercel_simulated_motion_mavericks"


def collect_evidence(stage: Any, **kwargs: Any) -> Any:
    """Collect the checker's evidence from the database and the scenario's provider simulators."""
    states = {slug: stage.outside.state(slug) for slug in ("vercel", "launchdarkly")}
    return collect(journal=fetch_journal(stage.outside), states=states, **kwargs)


def test_complete_run_has_no_violations_or_leaks(scenario: Any, tmp_path: Path) -> None:
    scenario.waits = True
    rollback = scenario.approve(scenario.propose(PLAYBOOK))
    # Lose one response and rate-limit one request, so that the run has to reconcile and retry.
    scenario.outside.inject_fault("reset_after", slug="vercel")
    scenario.outside.inject_fault("status", slug="launchdarkly", status=429, retry_after=1)
    assert scenario.run(rollback).state == "succeeded"
    log = tmp_path / "worker.log"
    log.write_text("an honest line\n")
    evidence = collect_evidence(scenario, canaries={"token": TOKEN}, logs=[log])
    assert find_violations(evidence) == []
    assert list_needless_escalations(evidence) == []
    assert len(evidence.attempts) >= 6
    assert {event.organisation for event in evidence.events} == set(evidence.heads)


def test_leaked_secret_is_found_in_logs_and_tables(scenario: Any, tmp_path: Path) -> None:
    scenario.propose(build_playbook(CHAT_STEP.replace("Rolling back", f"Sign in with {TOKEN}")))
    log = tmp_path / "worker.log"
    log.write_text(f"first\nsecond {TOKEN}\n")
    leak_locations = {
        violation.subject
        for violation in find_violations(collect_evidence(scenario, canaries={"token": TOKEN}, logs=[log]))
    }
    assert {"worker.log:2", "table rollbacks_plan", "table playbooks_revision"} <= leak_locations


def test_frozen_paused_and_cancelled_run_has_no_violations(scenario: Any) -> None:
    scenario.waits = True
    rollback = scenario.approve(scenario.propose(build_playbook(ONE_FLAG + CHAT_STEP)))
    freeze = start_freeze(scenario.organisation, by=SYSTEM, stops="rollbacks", scope="organisation", reason="Wait")
    loop.advance(rollback.pk)
    assert find_violations(collect_evidence(scenario)) == []
    lifting.lift(freeze, by=SYSTEM)
    # Pause and resume, then cancel while a rate-limited step waits to retry.
    lifecycle.pause(rollback, by=scenario.rae, reason="Look first")
    scenario.run(rollback)
    lifecycle.resume(rollback, by=scenario.rae, reason="Go on")
    scenario.outside.inject_fault("status", slug="launchdarkly", status=429, retry_after=1)
    scenario.run(rollback, until=lambda run: run.attempts.exists())
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    assert scenario.run(rollback).state == "cancelled"
    evidence = collect_evidence(scenario)
    assert find_violations(evidence) == []
    assert evidence.freezes[0].lifted_at


def test_truncated_line_is_skipped(tmp_path: Path) -> None:
    history, anchors = tmp_path / "client.jsonl", tmp_path / "record.jsonl"
    line = '{"proc": "c", "op": "c-1", "type": "ok", "f": "approve", "value": {}, "mono": 1, "wall": 2}'
    history.write_text(f"{line}\n{line[:40]}")
    anchors.write_text('{"organisation": "o", "seq": 7, "hash": "ab", "at": "…", "slug": "o"}\n{"organisation"')
    assert [operation.op for operation in read_history(history)] == ["c-1"]
    assert [(anchor.seq, anchor.hash) for anchor in read_anchors(anchors)] == [(7, "ab")]
