"""Which evaluations of a failure are news, and when it ends."""

from dataclasses import replace
from uuid import uuid4

import pytest

from apps.detection.response import Ending
from apps.detection.response.decision import list_decisions
from apps.detection.response.reporting import Progress, advance, find_ending, list_current_problems, select_report
from apps.detection.response.state import CaseKey, Evidence, Impact
from apps.health.confirmation import Confirmation
from apps.rollbacks.diagnosis import Cause, ProblemKind, RunPhase
from apps.rollbacks.outcomes import RunResult
from tests.detection.response.states import FAILURE, MONITOR, OUTAGE, TRIGGERED, at, build_run, build_state

UNREACHABLE = replace(OUTAGE, kind=ProblemKind.UNREACHABLE, key="unreachable", impact=Impact.NONE)
TOTAL_OUTAGE = replace(OUTAGE, key="total", impact=Impact.TOTAL)
RUNNING = build_run(RunPhase.RUNNING, approved_at=at(0), proposed_at=at(0))


def follow(states_by_minute):
    """Return the key of each reported problem, and then the ending if there is one."""
    progress, messages = Progress(started_at=at(-1), last_seen_at=at(0)), []
    for minute, undated in states_by_minute.items():
        state = replace(undated, now=at(minute))
        decisions = list_decisions(state)
        if ending := find_ending(state, decisions, progress):
            return [*messages, ending]
        if report := select_report(state, decisions, progress):
            messages.append(report.problem.key)
        progress = advance(state, list_current_problems(decisions), progress, report)
    return messages


def test_automatic_rollback_is_reported_once_although_its_trigger_lags():
    recovered = replace(RUNNING, phase=RunPhase.DONE, result=RunResult.RECOVERED)
    states = {
        0: build_state(FAILURE, runs=(RUNNING,)),
        1: build_state(FAILURE, TOTAL_OUTAGE, runs=(RUNNING,)),
        2: build_state(runs=(replace(recovered, result=RunResult.MEASURING),)),
        3: build_state(runs=(recovered,), monitors=(TRIGGERED,), live_since=at(2)),
    }
    assert follow(states) == ["failed", Ending.ROLLED_BACK]


@pytest.mark.parametrize(("proposed_minute", "endings"), [(0, [Ending.RECOVERED]), (-5, [])])
def test_target_that_recovers_ends_only_the_failure_that_its_run_responded_to(proposed_minute, endings):
    run = replace(RUNNING, phase=RunPhase.DONE, proposed_at=at(proposed_minute), has_target_recovered=True)
    assert follow({0: build_state(FAILURE, runs=(run,)), 1: build_state(runs=(run,))}) == ["failed", *endings]


def test_flapping_site_is_reported_once():
    states = {}
    for minute in range(0, 40, 4):
        states |= {minute: build_state(replace(OUTAGE, since=at(minute - 1))), minute + 3: build_state()}
    assert follow(states | {40: build_state()}) == ["outage", Ending.RECOVERED]


@pytest.mark.parametrize(
    ("first", "later", "expected"),
    [
        ((OUTAGE,), (OUTAGE, replace(FAILURE, cause=Cause.RELEASE)), ["outage", "failed"]),
        ((OUTAGE,), (OUTAGE, replace(FAILURE, cause=Cause.UNKNOWN)), ["outage"]),
        ((FAILURE, OUTAGE), (OUTAGE,), ["failed"]),
        ((FAILURE,), (FAILURE, replace(OUTAGE, since=at(8))), ["failed", "outage"]),
        ((OUTAGE,), (TOTAL_OUTAGE,), ["outage", "total"]),
        ((TOTAL_OUTAGE,), (OUTAGE,), ["total"]),
        ((UNREACHABLE,), (OUTAGE,), ["unreachable", "outage"]),
        ((OUTAGE,), (UNREACHABLE,), ["outage"]),
        ((replace(OUTAGE, is_known=True),), (replace(OUTAGE, is_known=True),), []),
        ((replace(OUTAGE, is_expected=True),), (OUTAGE,), ["outage"]),
        ((FAILURE,), (replace(FAILURE, key="next", release_id=uuid4()),), ["failed", Ending.SUPERSEDED]),
    ],
)
def test_only_a_new_need_or_outage_is_reported_again(first, later, expected):
    assert follow({0: build_state(*first), 10: build_state(*later), 11: build_state(*later)}) == expected


def test_unexplained_verdicts_are_no_news_after_their_outage_has_ended():
    second = replace(FAILURE, key="next", release_id=uuid4(), since=at(2))
    states = {0: build_state(OUTAGE), 1: build_state(OUTAGE, FAILURE), 2: build_state(OUTAGE, second)}
    assert follow(states | {10: build_state(second), 11: build_state(second)}) == ["outage"]


@pytest.mark.parametrize(("first", "expected"), [(OUTAGE, ["outage"]), (None, ["failed"])])
def test_verdict_that_is_not_reproduced_is_news_only_without_a_reported_outage(first, expected):
    evidence = {CaseKey(MONITOR.id, FAILURE.key): Evidence(Confirmation.NOT_REPRODUCED)}
    during = build_state(first, runs=(RUNNING,)) if first else build_state()
    after = build_state(FAILURE, monitors=(MONITOR,), evidence=evidence)
    assert follow({0: during, 2: after}) == expected


def test_failed_release_that_stays_live_hides_no_later_outage():
    second = replace(OUTAGE, since=at(59))
    states = {0: build_state(FAILURE, OUTAGE), 10: build_state(FAILURE), 60: build_state(FAILURE, second)}
    assert follow(states) == ["failed", "outage"]


@pytest.mark.parametrize(
    ("minute", "facts", "endings"),
    [
        (3, {"verified_at": at(2)}, [Ending.VERIFIED]),
        (3, {"verified_at": at(2), "monitors": (TRIGGERED,), "live_since": at(1)}, []),
        (3, {"incident_resolved_at": at(2)}, [Ending.RESOLVED]),
        (3, {"incident_resolved_at": at(-30)}, []),
        (10, {"is_being_verified": True}, []),
        (10, {"has_failed_verification": True}, []),
        (10, {"is_healthy": False}, []),
        (60, {"is_healthy": False}, [Ending.UNKNOWN]),
    ],
)
def test_recovery_needs_evidence(minute, facts, endings):
    assert follow({0: build_state(FAILURE), minute: build_state(**facts)}) == ["failed", *endings]


@pytest.mark.parametrize(("minute", "expected"), [(5, []), (600, ["total"])])
def test_known_outage_that_later_becomes_total_is_reported(minute, expected):
    partial, total = (build_state(replace(outage, is_known=True)) for outage in (OUTAGE, TOTAL_OUTAGE))
    assert follow({0: partial, minute: total, minute + 1: total}) == expected


def test_flapping_is_recognised_although_health_stays_unknown():
    states = {}
    for minute in range(0, 60, 10):
        states |= {
            minute: build_state(replace(OUTAGE, since=at(minute - 1))),
            minute + 8: build_state(is_healthy=False),
        }
    assert follow(states) == ["outage", "outage"]


def test_verifying_again_does_not_repeat_an_outage():
    assert follow({0: build_state(OUTAGE), 1: build_state(OUTAGE, is_being_verified=True)}) == ["outage"]
