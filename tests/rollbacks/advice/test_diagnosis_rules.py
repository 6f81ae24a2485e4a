"""What people are advised to do, in both directions: no second rollback, and no refusal of an honest one."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.utils import timezone

from apps.deployments.models import Environment
from apps.detection.response.decision import decide
from apps.rollbacks.diagnosis import (
    Advice,
    Cause,
    ProblemKind,
    Reason,
    RunPhase,
    StoredDecision,
    follow_runs,
    get_decision_status,
    get_overdue_time,
)
from apps.rollbacks.diagnosis.rules import recommend
from apps.rollbacks.models import EnvironmentResponse
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.planning import RefusalCode, SuggestedAction, Suggestion
from apps.rollbacks.planning.target_choice import Refusal
from tests.detection.response.states import FAILURE, NOW, OUTAGE, build_run, build_state

pytestmark = pytest.mark.core

OLDER_CODE = SimpleNamespace(target=SimpleNamespace(restores_configuration=False), schema_conflict=None, refusal=None)
OLDER_CONFIGURATION = SimpleNamespace(
    target=SimpleNamespace(restores_configuration=True), schema_conflict=None, refusal=None
)
NO_TARGET = SimpleNamespace(
    target=None, schema_conflict=None, refusal=Refusal(RefusalCode.NO_CANDIDATE, "None found.", "")
)
UNSET_FACTS = dict.fromkeys(
    [
        *("is_verified", "is_being_verified", "was_restored", "needs_fix", "is_rollout_suspected"),
        *("is_mitigated", "is_suspect_replaced", "may_be_fixed", "are_flags_off", "is_live_blamed"),
        *("is_live_established", "is_proposal_next"),
    ],
    False,
)
MEASURING = build_run(RunPhase.DONE, RunResult.MEASURING)
INEFFECTIVE = build_run(RunPhase.DONE, RunResult.STILL_FAILING)
WORSE = build_run(RunPhase.DONE, RunResult.WORSE)


def store(*problems, **fields):
    decision = decide(build_state(*problems, **fields))
    problem = decision.problem
    codes = (problem.cause, decision.action, decision.reason)
    return StoredDecision(
        problem.kind, problem.title, "", *codes, decision.explanation, decision.run_id, NOW, decision.action_note
    )


def advise(decision=None, *, runs=(), action="roll_back_code", choice=OLDER_CODE, is_failing=True, **fields):
    facts = {
        "decision": decision,
        "has_problem": True,
        "target_mismatch": "",
        "live_version": "v2",
        "health": SimpleNamespace(is_failing=is_failing),
        "failure": SimpleNamespace(incident=None),
        "suspect": SimpleNamespace(version="v1"),
        "changes": SimpleNamespace(suggestion=Suggestion(SuggestedAction(action), "Because.")),
        "choice": choice,
        "runs": runs,
        "run_advice": follow_runs(runs, failed_version="", is_dependency_failing=False),
    }
    recommendation = recommend(SimpleNamespace(**UNSET_FACTS | facts | fields))
    return recommendation and recommendation.advice


def test_nothing_is_recommended_without_a_problem():
    assert advise(has_problem=False) is None
    assert advise(has_problem=False, runs=(build_run(RunPhase.PROPOSED),)) is None
    assert advise(has_problem=False, runs=(MEASURING,)) is Advice.AWAIT_OUTCOME


def test_verdict_that_fresh_requests_do_not_show_prompts_no_rollback_unless_something_else_does():
    decision = replace(store(FAILURE), reason=Reason.NOT_REPRODUCED)

    assert advise(decision, is_failing=False) is Advice.CONFIRM_RECOVERY
    assert advise(decision) is Advice.ROLL_BACK
    assert advise(decision, is_failing=False, is_live_blamed=True) is Advice.ROLL_BACK


def test_flags_that_are_off_are_not_suggested_again():
    assert advise(action="turn_off_flags") is Advice.FOLLOW_SUGGESTION
    assert advise(action="turn_off_flags", are_flags_off=True) is Advice.DIAGNOSE
    assert advise(action="turn_off_flags", are_flags_off=True, is_failing=False) is Advice.CONFIRM_RECOVERY


@pytest.mark.parametrize(
    ("problem", "advice"),
    [
        (replace(OUTAGE, is_expected=True), Advice.DIAGNOSE),
        (replace(OUTAGE, kind=ProblemKind.SIGNED_OUT), Advice.DIAGNOSE),
        (replace(OUTAGE, kind=ProblemKind.UNREACHABLE), Advice.DIAGNOSE),
        (OUTAGE, Advice.FOLLOW_SUGGESTION),
        (FAILURE, Advice.FOLLOW_SUGGESTION),
    ],
    ids=["maintenance", "signed out", "unreachable", "outage", "verdict"],
)
def test_flags_are_not_suggested_for_a_problem_that_lies_elsewhere(problem, advice):
    assert advise(store(problem), action="turn_off_flags", is_verified=True) is advice
    assert advise(store(problem), action="turn_off_flags", is_live_blamed=True) is Advice.FOLLOW_SUGGESTION


@pytest.mark.parametrize(
    ("run", "advice"),
    [
        (WORSE, Advice.UNDO),
        (replace(WORSE, undo_refusal="Its image is gone."), Advice.REVIEW_WORSE_OUTCOME),
        (build_run(RunPhase.RUNNING), Advice.FOLLOW_RUN),
        (build_run(RunPhase.STOPPED), Advice.FOLLOW_RUN),
        (build_run(RunPhase.PROPOSED), Advice.FOLLOW_RUN),
        (MEASURING, Advice.AWAIT_OUTCOME),
        (INEFFECTIVE, Advice.REVIEW_OUTCOME),
        (build_run(RunPhase.STALE), Advice.ROLL_BACK),
        pytest.param(build_run(RunPhase.DONE), Advice.ROLL_BACK, id="unmeasurable"),
    ],
)
def test_run_comes_before_another_rollback(run, advice):
    decision = store(FAILURE, runs=(run,))

    assert advise(decision, runs=(run,)) is advice
    assert advise(None, runs=(run,)) is advice  # before the loop has decided, or with no worker


def test_rows_overrule_a_decision_about_a_run_that_has_since_ended():
    assert advise(store(FAILURE, runs=(build_run(RunPhase.PROPOSED),))) is Advice.ROLL_BACK


@pytest.mark.parametrize("decision", [None, store(OUTAGE), store(FAILURE)], ids=["onset", "outage", "verdict"])
def test_failure_of_a_restored_release_prompts_no_second_rollback_unless_a_person_blames_it(decision):
    assert advise(decision, was_restored=True) is Advice.DIAGNOSE
    assert advise(decision, was_restored=True, is_live_blamed=True) is Advice.ROLL_BACK


def test_outage_points_only_at_a_release_that_has_not_passed_verification():
    assert advise(store(OUTAGE), is_verified=True) is Advice.DIAGNOSE
    assert advise(is_verified=True) is Advice.DIAGNOSE  # before the loop has decided
    assert advise(store(OUTAGE)) is Advice.ROLL_BACK
    assert advise(store(replace(OUTAGE, cause=Cause.DEPENDENCY))) is Advice.DIAGNOSE


def test_report_about_a_verified_release_still_gets_a_rollback():
    assert advise(is_verified=True, is_failing=False) is Advice.ROLL_BACK


def test_fix_is_given_time_unless_it_fails():
    fix = {"is_suspect_replaced": True, "is_being_verified": True}

    assert advise(**fix, is_failing=False) is Advice.AWAIT_VERIFICATION
    assert advise(**fix) is Advice.ROLL_BACK


def test_recovery_is_monitored_unless_a_known_fault_is_live():
    recovered = {"is_mitigated": True, "is_failing": False}

    assert advise(**recovered, runs=(MEASURING,)) is Advice.MONITOR
    assert advise(**recovered, needs_fix=True) is Advice.DEPLOY_FIX
    assert advise(**recovered, runs=(INEFFECTIVE,)) is Advice.REVIEW_OUTCOME


@pytest.mark.parametrize(
    ("action", "runs", "choice", "advice"),
    [
        ("fix_dependency", (WORSE,), OLDER_CODE, Advice.UNDO),
        ("fix_dependency", (MEASURING,), OLDER_CODE, Advice.FOLLOW_SUGGESTION),
        ("investigate", (MEASURING,), OLDER_CODE, Advice.AWAIT_OUTCOME),
        ("investigate", (), OLDER_CODE, Advice.FOLLOW_SUGGESTION),
        ("restore_configuration", (MEASURING,), OLDER_CONFIGURATION, Advice.AWAIT_OUTCOME),
        ("restore_configuration", (INEFFECTIVE,), OLDER_CONFIGURATION, Advice.RESTORE_CONFIGURATION),
        ("restore_configuration", (), OLDER_CODE, Advice.FOLLOW_SUGGESTION),
        ("roll_back_code", (), OLDER_CONFIGURATION, Advice.RESTORE_CONFIGURATION),
        ("roll_back_code", (), NO_TARGET, Advice.NO_TARGET),
    ],
)
def test_suggestion_ranks_after_open_runs_and_before_outcomes(action, runs, choice, advice):
    assert advise(action=action, runs=runs, choice=choice) is advice


@pytest.mark.parametrize(
    ("decided_minutes_ago", "due_minutes_ago", "status"),
    [(0, 0, "current"), (0, None, "current"), (2, 0, "updating"), (2, None, "untracked"), (7, 6, "overdue")],
)
def test_decision_status(decided_minutes_ago, due_minutes_ago, status):
    now = timezone.now()
    environment = Environment(live_since=now - timedelta(minutes=1))
    decided_at = now - timedelta(minutes=decided_minutes_ago)
    due_at = None if due_minutes_ago is None else now - timedelta(minutes=due_minutes_ago)
    environment.response = EnvironmentResponse(decided_at=decided_at, next_check_at=due_at)

    assert get_decision_status(environment) == status
    assert get_overdue_time(environment) == (decided_at if status == "overdue" else None)
