"""The checker detects each seeded bug, and passes the engine's scenarios without their bugs."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.faults import approval_scenarios, scenarios
from tests.faults.bugs import BUGS, seed_bug
from tests.faults.checker import find_violations
from tests.faults.messages.campaign import run_campaign
from tests.faults.messages.scenarios import EVENT_KINDS, Action, CrashPoint, Scenario, SeededBug
from tests.faults.scenario_helpers import SCENARIOS, Trial
from tests.rollbacks.conftest import scenario

__all__ = ["approval_scenarios", "scenario", "scenarios"]
EARLY_RESPONSE_BUG = "answer-before-commit"  # checked per endpoint
# Scenarios whose bug-free run is a subset of another scenario's.
COVERED_BY = {"record-after-commit": "call-before-intent", "retry-without-looking": "http-retries"}


@pytest.fixture
def trial(scenario: Any, settings: Any, tmp_path: Path) -> Trial:
    """A trial with short timings and a private spool directory."""
    settings.DATA_DIR = tmp_path
    scenario.waits = True
    return Trial(scenario, settings)


def test_every_seeded_bug_has_a_scenario() -> None:
    assert sorted(bug.number for bug in BUGS.values()) == list(range(1, 17))
    # The bug names that this module treats specially must also exist.
    assert set(SCENARIOS) == set(BUGS) >= {EARLY_RESPONSE_BUG, *COVERED_BY, *COVERED_BY.values()}


def test_early_response_is_detected_on_both_endpoints(trial: Trial) -> None:
    with seed_bug(EARLY_RESPONSE_BUG):
        reported = find_violations(SCENARIOS[EARLY_RESPONSE_BUG].play(trial))
    assert {violation.check for violation in reported} == BUGS[EARLY_RESPONSE_BUG].caught_by
    # Each message starts with the quoted operation name.
    assert sorted(violation.what.split("”")[0] for violation in reported) == ["“approve", "“hook"]


@pytest.mark.parametrize("name", sorted(set(BUGS) - set(COVERED_BY)))
def test_scenario_without_bug_has_no_violations(trial: Trial, name: str) -> None:
    evidence = SCENARIOS[name].play(trial)
    assert find_violations(evidence) == []
    first_run = min(evidence.rollbacks.values(), key=lambda rollback: rollback.proposed_at)
    assert first_run.state == SCENARIOS[name].ends, first_run.reason


@pytest.mark.parametrize("name", sorted(set(BUGS) - {EARLY_RESPONSE_BUG}))
def test_seeded_bug_is_detected(trial: Trial, name: str) -> None:
    with seed_bug(name):
        reported = find_violations(SCENARIOS[name].play(trial))
    assert BUGS[name].caught_by <= {violation.check for violation in reported}, reported


@pytest.mark.parametrize(
    ("bug", "crash"),
    [
        (SeededBug.CURSOR_BEFORE_HANDLER, Scenario(Action.REMINDER, CrashPoint.IN_HANDLER)),
        (SeededBug.DELIVERED_BEFORE_SEND, Scenario(Action.ON_CALL_PAGE, CrashPoint.AFTER_CLAIM)),
    ],
)
def test_seeded_message_bug_is_detected(tmp_path: Path, bug: SeededBug, crash: Scenario) -> None:
    result = run_campaign([crash], [bug], keep=tmp_path)
    lost_kinds = {violation.subject.split()[-1] for violation in result.violations if violation.check == "V28"}
    assert EVENT_KINDS[crash.action] in lost_kinds
