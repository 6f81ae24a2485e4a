"""The next action for each state."""

from dataclasses import replace
from uuid import uuid4

import pytest

from apps.detection.response import Need
from apps.detection.response.decision import decide, list_withdrawals
from apps.detection.response.state import Breach, CaseKey, Evidence, Monitor
from apps.health.confirmation import Confirmation
from apps.health.window import Interval
from apps.rollbacks.diagnosis import Action, Cause, ProblemKind, RunPhase
from apps.rollbacks.outcomes import RunResult
from tests.detection.response.states import (
    AUTHORITY,
    FAILURE,
    MONITOR,
    OUTAGE,
    TRIGGER,
    TRIGGERED,
    at,
    build_run,
    build_state,
)

FAILED = build_state(FAILURE, OUTAGE, monitors=(MONITOR,))
BREACHED = build_state(OUTAGE, monitors=(TRIGGERED,))
either_signal = pytest.mark.parametrize("state", [FAILED, BREACHED], ids=["verification", "trigger"])


def summarize(state):
    decision = decide(state)
    return f"{decision.action} {decision.reason}"


def change_monitor(state, **fields):
    return replace(state, monitors=(replace(state.monitors[0], **fields),))


def test_healthy_environment_needs_nothing():
    assert summarize(build_state(monitors=(MONITOR,))) == "nothing no_problem"


@either_signal
@pytest.mark.parametrize(
    ("run", "expected"),
    [
        (build_run(RunPhase.STALE), "start pre_approved"),
        (build_run(RunPhase.OUTDATED), "start pre_approved"),
        (build_run(RunPhase.DONE, replaces_live=True), "start pre_approved"),
        (build_run(RunPhase.PROPOSED, is_automatic=True, suggested_by=uuid4()), "start pre_approved"),
        (build_run(RunPhase.PROPOSED), "tell awaiting_approval"),
        (build_run(RunPhase.RUNNING), "wait run_in_progress"),
        (build_run(RunPhase.STOPPED), "tell run_stopped"),
        (build_run(RunPhase.DONE, RunResult.MEASURING), "wait measuring_outcome"),
        (build_run(RunPhase.DONE, RunResult.STILL_FAILING), "tell rollback_did_not_help"),
        (build_run(RunPhase.DONE, RunResult.WORSE), "offer_undo worse_outcome"),
        (build_run(RunPhase.STOPPED, RunResult.WORSE), "offer_undo worse_outcome"),
        (build_run(RunPhase.DONE, RunResult.WORSE, undo_refusal="Reopen it."), "tell worse_outcome"),
    ],
)
def test_other_runs(state, run, expected):
    assert summarize(replace(state, runs=(run,))) == expected


@pytest.mark.parametrize(("is_undo", "action"), [(True, Action.TELL), (False, Action.OFFER_UNDO)])
def test_only_a_proposed_undo_replaces_the_offer(is_undo, action):
    runs = (build_run(RunPhase.PROPOSED, is_undo=is_undo), build_run(RunPhase.DONE, RunResult.WORSE))
    assert decide(replace(FAILED, runs=runs)).action is action


@either_signal
@pytest.mark.parametrize(
    ("evidence", "expected", "raises_alarm"),
    [
        (Evidence(Confirmation.NOT_REPRODUCED), "wait not_reproduced", False),
        (Evidence(Confirmation.UNKNOWN), "tell unconfirmed", False),
        (Evidence(is_incomplete=True), "wait gathering_evidence", True),
        (Evidence(obstacle="No target."), "tell no_plan", True),
        (Evidence(doubt="The schema changed."), "propose doubt", True),
    ],
)
def test_evidence_holds_a_start_back(state, evidence, expected, raises_alarm):
    state = replace(state, evidence={decide(state).case_key: evidence})
    assert (summarize(state), decide(state).raises_alarm) == (expected, raises_alarm)


@either_signal
@pytest.mark.parametrize(
    ("facts", "terms", "expected"),
    [
        ({"is_frozen": True}, {}, "propose frozen"),
        ({"has_rolled_back_for_open_incident": True}, {}, "propose already_rolled_back"),
        ({"has_started_automatically": True}, {}, "propose already_rolled_back"),
        ({}, {"suspension": "Renew it."}, "propose suspended"),
        ({}, {"unproven_change": Interval(at(-3), at(0))}, "propose doubt"),
        ({}, {"unproven_change": Interval(at(-0.5), at(0))}, "start pre_approved"),
        ({}, {"next_start_at": at(1)}, "propose too_soon"),
        ({}, {"next_start_at": at(0)}, "start pre_approved"),
    ],
)
def test_limits_of_the_pre_approval(state, facts, terms, expected):
    assert summarize(change_monitor(replace(state, **facts), authority=replace(AUTHORITY, **terms))) == expected


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (build_state(FAILURE), "tell not_pre_approved"),
        (change_monitor(FAILED, authority=None), "tell not_pre_approved"),
        (change_monitor(FAILED, authority=replace(AUTHORITY, since=at(0))), "tell not_covered"),
        (change_monitor(FAILED, has_proposed=True), "tell already_proposed"),
        (replace(FAILED, now=at(60)), "tell not_covered"),
        (replace(FAILED, is_being_replaced=True), "wait deploying"),
        (change_monitor(BREACHED, authority=None), "propose not_pre_approved"),
        (change_monitor(BREACHED, breach=Breach(TRIGGER, "errors", may_start=False)), "propose propose_only"),
        (replace(BREACHED, problems=(), live_since=at(0)), "wait predates_release"),
        (replace(BREACHED, live_version=""), "tell unknown_release"),
    ],
)
def test_failures_that_start_nothing(state, expected):
    assert summarize(state) == expected


def test_rejected_rollback_is_not_overridden():
    rejected = build_run(RunPhase.DONE, replaces_live=True, proposed_at=at(0))
    decision = decide(replace(FAILED, runs=(rejected,)))
    assert (decision.action, decision.need) == (Action.TELL, Need.NONE)


def test_monitor_that_can_start_comes_first():
    blocked, unapproved = Monitor(uuid4(), AUTHORITY), replace(TRIGGERED, id=uuid4(), authority=None)
    evidence = {CaseKey(blocked.id, FAILURE.key): Evidence(obstacle="No target.")}
    assert decide(replace(FAILED, monitors=(blocked, unapproved, MONITOR), evidence=evidence)).monitor_id == MONITOR.id


@pytest.mark.parametrize("kind", sorted(set(ProblemKind) - {ProblemKind.FAILED_VERIFICATION, ProblemKind.MET_TRIGGER}))
def test_other_problems_are_left_to_a_person(kind):
    assert decide(build_state(replace(OUTAGE, kind=kind), monitors=(MONITOR,))).action is Action.TELL


@pytest.mark.parametrize(
    ("outage", "facts", "is_told"),
    [
        (OUTAGE, {}, True),
        (OUTAGE, {"runs": (build_run(RunPhase.DONE, RunResult.MEASURING),)}, True),
        (OUTAGE, {"is_production": False}, False),
        (OUTAGE, {"notifies_outages": False}, False),
        (replace(OUTAGE, is_expected=True), {}, False),
        (OUTAGE, {"is_being_verified": True}, False),
        (OUTAGE, {"is_being_verified": True, "now": at(1)}, True),
        (replace(OUTAGE, cause=Cause.DEPENDENCY), {"is_being_verified": True}, True),
    ],
)
def test_outage(outage, facts, is_told):
    assert bool(decide(build_state(outage, **facts)).need) is is_told


@pytest.mark.parametrize(("dependency", "reason"), [("The database is down.", "needs_diagnosis"), ("", "verifying")])
def test_recovered_dependency_needs_no_diagnosis(dependency, reason):
    regression = replace(FAILURE, kind=ProblemKind.DEPENDENCY_REGRESSION, cause=Cause.DEPENDENCY)
    state = build_state(regression, OUTAGE, is_being_verified=True, failing_dependency=dependency)
    assert decide(state).reason == reason


def test_portal_withdraws_only_its_own_stale_proposals():
    own = build_run(RunPhase.STALE, is_automatic=True)
    others = (build_run(RunPhase.STALE), build_run(RunPhase.PROPOSED, is_automatic=True))
    assert list_withdrawals(build_state(runs=(own, *others))) == [own]


def test_failed_smoke_test_starts_nothing_and_holds_back_no_trigger():
    failure = replace(FAILURE, is_smoke_test=True)
    offer = decide(build_state(failure, monitors=(MONITOR,)))

    assert (offer.action, offer.need, offer.raises_alarm) == (Action.TELL, Need.DECIDE, False)
    assert decide(build_state(failure, monitors=(TRIGGERED,))).action is Action.START


@pytest.mark.parametrize(
    ("outage", "facts", "cause"),
    [
        (OUTAGE, {}, Cause.RELEASE),
        (OUTAGE, {"is_configuration_change": True}, Cause.CONFIGURATION),
        (OUTAGE, {"has_failed_verification": False}, Cause.UNKNOWN),
        (OUTAGE, {"runs": ()}, Cause.UNKNOWN),
        (replace(OUTAGE, cause=Cause.DEPENDENCY), {}, Cause.DEPENDENCY),
    ],
)
def test_undo_restores_the_cause_with_the_failed_release(outage, facts, cause):
    undo = build_run(RunPhase.DONE, RunResult.STILL_FAILING, is_undo=True)
    state = build_state(outage, runs=(undo,), has_failed_verification=True)
    assert decide(replace(state, **facts)).cause is cause
