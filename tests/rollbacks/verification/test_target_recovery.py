"""A target that fails after a rollback, and then recovers without another switch."""

from dataclasses import asdict
from datetime import timedelta
from unittest.mock import patch

import pytest
from django.db import transaction

from apps.communications.runs.run_messages import describe_effectiveness
from apps.core.clock import frozen_at
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment, VerificationState
from apps.health import run_outcome
from apps.health.assets import AssetCheck
from apps.health.models import ReleaseObservation
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.health.symptoms import Symptom, SymptomKind
from apps.health.window import Interval
from apps.notifications.models import Notification
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.verification import verdict_storage, withdraw_ended_failures
from apps.releases.verification.decision import Verdict
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import RunResult, get_run_result
from apps.rollbacks.outcomes.path_comparison import compare_paths, read_before
from apps.rollbacks.planning.undo import can_undo, describe_repeated_mistake, describe_worse_attempt
from apps.timeline.consumers import consume_events
from tests.rollbacks.support.outcomes import DOWN, FAULTY, HEALTHY, assess_at, make_worse, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.support.clients import make_api_client

ALL_ERRORS = Symptom(PUBLIC_URL_SOURCE, "/", SymptomKind.ERRORS, error_percent=100)


@pytest.fixture
def run(scenario):
    Environment.objects.filter(pk=scenario.environment.pk).update(probe_settings={"paths": list(HEALTHY)})
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


@transaction.atomic
def fail_verification(run, seconds, symptom=ALL_ERRORS):
    now = run.approved_at + timedelta(seconds=seconds)
    period = run.environment.live_periods.get(ended_at=None)
    observation = ReleaseObservation.objects.create(organisation=run.organisation, live_period=period, created_at=now)
    verdict = Verdict(VerificationState.FAILED, "It fails.", found_regression=True, symptoms=(symptom,))
    verdict_storage.finish(observation, verdict, now)


def load_target(run):
    return Deployment.objects.get(pk=run.target_id)


def list_subjects(person):
    consume_events()
    emails = Notification.objects.filter(person=person, delivery_channel="mail", kind="run_outcome")
    return list(emails.order_by("created_at").values_list("subject", flat=True))


@pytest.mark.core
def test_repaired_proxy_clears_the_target_although_its_assets_were_never_checked(scenario, run):
    assets = AssetCheck(paths=("/",), loaded_count=2, request_count=2).model_dump(mode="json")
    run.previous.live_periods.update(assets=assets)
    fail_verification(run, 90)
    run = make_worse(run)
    history = run.stored_outcome
    assert len(list_subjects(scenario.rae)) == 1
    assert get_eligibility(load_target(run)).is_excluded
    store_rounds(run, 400, 440, HEALTHY)
    assert can_undo(assess_at(run, 440))

    store_rounds(run, 440, 480, HEALTHY)
    run = assess_at(run, 480)

    target = load_target(run)
    assert (run.has_target_recovered, bool(can_undo(run)), run.stored_outcome) == (True, False, history)
    assert (target.verification_state, target.has_failed_verification) == ("pending", False)
    assert not get_eligibility(target).is_excluded
    assert describe_worse_attempt(target) == describe_repeated_mistake(run.environment, target) == ""
    outcome = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{run.pk}").json()["outcome"]
    assert (outcome["verdict"], outcome["target_recovered"], outcome["undo"]) == ("worse", True, None)


@pytest.mark.parametrize("first", [DOWN, FAULTY], ids=["worse", "same"])
def test_target_stays_blamed_until_every_path_passes(run, first):
    fail_verification(run, 90)
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 400, first)
    assess_at(run, 400)
    store_rounds(run, 400, 720, FAULTY)
    run = assess_at(run, 720)
    assert (run.is_still_worse, run.is_still_failing) == (False, True)
    assert load_target(run).has_failed_verification

    store_rounds(run, 720, 800, HEALTHY)

    assert assess_at(run, 800).has_target_recovered
    assert not load_target(run).has_failed_verification


def test_flapping_target_stays_blamed(run):
    fail_verification(run, 90)
    make_worse(run)
    for start, end, statuses in ((400, 440, HEALTHY), (440, 470, DOWN), (470, 560, HEALTHY)):
        store_rounds(run, start, end, statuses)
        assert assess_at(run, end).is_still_worse
    assert load_target(run).has_failed_verification


@pytest.mark.parametrize(
    "symptom",
    [Symptom(PUBLIC_URL_SOURCE, "/", SymptomKind.ERRORS, error_percent=5), Symptom("metrics", "", SymptomKind.OTHER)],
    ids=["rare errors", "lost traffic"],
)
def test_verdict_stands_if_passing_checks_do_not_contradict_it(run, symptom):
    fail_verification(run, 90, symptom)
    make_worse(run)
    store_rounds(run, 400, 500, HEALTHY)
    assert not assess_at(run, 500).is_still_worse
    assert load_target(run).has_failed_verification


def test_failure_during_a_slow_start_is_withdrawn_once(run):
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 150, DOWN)
    fail_verification(run, 90)
    store_rounds(run, 150, 300, HEALTHY)
    assert assess_at(run, 300).outcome.has_recovered
    assert not load_target(run).has_failed_verification

    fail_verification(run, 310)
    now = run.approved_at + timedelta(seconds=320)
    with frozen_at(now), transaction.atomic():
        assert not withdraw_ended_failures(Environment.objects.get(pk=run.environment_id), now)


@pytest.mark.parametrize(("first", "result"), [(DOWN, RunResult.WORSE), (FAULTY, RunResult.STILL_FAILING)])
def test_result_ends_with_its_conditions_and_a_later_outage_does_not_revive_it(run, first, result):
    def get_result():
        return get_run_result(Rollback.objects.get(pk=run.pk), is_unassessed=False)

    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 400, first)
    assess_at(run, 400)
    assert get_result() is result
    store_rounds(run, 400, 500, HEALTHY)
    assert get_result() is RunResult.NONE

    store_rounds(run, 500, 600, DOWN)

    assert run.environment.conditions.filter(until=None).exists()
    assert get_result() is RunResult.NONE
    assert not can_undo(assess_at(run, 600))


@pytest.mark.parametrize("has_ended", [False, True])
def test_worse_outcome_of_an_earlier_version_keeps_its_meaning(run, has_ended):
    stored = make_worse(run).stored_outcome
    earlier = {key: stored[key] for key in ("verdict", "reason", "paths")}
    Rollback.objects.update(stored_outcome={**earlier, "has_ended": has_ended, "is_repaired": has_ended})
    run = Rollback.objects.get(pk=run.pk)
    assert (bool(can_undo(run)), run.made_worse) == (not has_ended, not has_ended)

    assess_at(run, 410)
    store_rounds(run, 400, 500, HEALTHY)
    assert not can_undo(Rollback.objects.get(pk=run.pk))


def test_target_that_was_replaced_early_is_described_by_its_figures_alone(scenario, run):
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 50, HEALTHY)
    paths = compare_paths(
        run.environment,
        read_before(run, run.approved_at),
        Interval(run.finished_at, run.approved_at + timedelta(seconds=50)),
    )
    outcome = RunOutcome(OutcomeVerdict.UNKNOWN, "The comparison covers too short a time.", paths)
    with patch("apps.rollbacks.outcomes.assessment.Assessment.evaluate", return_value=outcome):
        run = assess_at(run, 50)
    assert describe_effectiveness(run) == ["Errors: 50% → 0%."]


def test_each_filter_matches_its_predicate(run):
    filters = {
        "has_helped": run_outcome.match_helped(),
        "is_ineffective": run_outcome.match_ineffective(),
        "made_worse": run_outcome.match_made_worse(),
        "has_target_recovered": run_outcome.match_target_recovered(),
    }
    repaired = RunOutcome(OutcomeVerdict.WORSE, "", has_ended=True, is_repaired=True, has_target_recovered=True)
    for outcome in (None, repaired, *(RunOutcome(verdict, "") for verdict in OutcomeVerdict)):
        if outcome:
            Rollback.objects.update(stored_outcome=asdict(outcome))
        for name, condition in filters.items():
            expected = bool(outcome and getattr(outcome, name))
            assert Rollback.objects.filter(condition).exists() is expected, (outcome, name)
            assert Rollback.objects.filter(~condition).exists() is not expected, (outcome, name)
