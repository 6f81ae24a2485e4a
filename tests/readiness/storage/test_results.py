"""Stored results: staleness, visibility, concurrent checks and the time of the next check."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import IntegrityError
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.portal.database.clock_jumps import restart_measurements
from apps.readiness import checking, rechecks
from apps.readiness.current import UnknownReason, get_readiness, get_readiness_by_environment
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import CheckName
from apps.readiness.stored_results import parse_results
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.readiness.storage.conftest import PASSED, REJECTED_TOKEN, advance_time, get_row

pytestmark = pytest.mark.usefixtures("evaluate")


def read(environment):
    return get_readiness(environment, FULL_VISIBILITY)


def get_delay(environment):
    return get_row(environment).due_at - timezone.now()


def test_environment_has_the_worst_state_of_its_checks(environment, evaluate):
    assert (read(environment).state, read(environment).unknown_reason) == ("unknown", UnknownReason.NOT_CHECKED)
    evaluate.results = [PASSED, REJECTED_TOKEN]
    checking.run_check(environment)
    readiness = read(environment)
    assert (readiness.state, readiness.unknown_reason) == ("not_ready", None)
    assert readiness.checks == (PASSED, REJECTED_TOKEN)
    assert readiness.problems == [REJECTED_TOKEN]


@pytest.mark.parametrize("result", [PASSED, REJECTED_TOKEN])
def test_result_turns_unknown_while_no_worker_runs_and_returns_with_one(environment, evaluate, result):
    evaluate.results = [result]
    checking.run_check(environment)
    advance_time(minutes=4)
    assert read(environment).state == result.state
    advance_time(minutes=2)
    readiness = read(environment)
    assert (readiness.state, readiness.unknown_reason) == ("unknown", UnknownReason.NOT_MONITORED)
    assert [check.state for check in readiness.checks] == ["unknown"]
    rechecks.confirm_results()
    assert read(environment).state == result.state


def test_monitored_result_expires(environment):
    checking.run_check(environment)
    advance_time(hours=13)
    rechecks.confirm_results()
    assert read(environment).unknown_reason == UnknownReason.EXPIRED


def test_result_turns_unknown_when_a_recheck_is_overdue(environment):
    checking.run_check(environment)
    rechecks.request_recheck([environment.pk])
    assert (read(environment).state, read(environment).is_recheck_pending) == ("ready", True)
    advance_time(minutes=11)
    rechecks.request_recheck([environment.pk])
    rechecks.confirm_results()
    assert read(environment).unknown_reason == UnknownReason.RECHECK_OVERDUE


def test_result_from_before_a_clock_jump_is_unknown_and_replaced(environment):
    checking.run_check(environment)
    advance_time(days=-1)
    assert read(environment).state == "unknown"
    restart_measurements(timezone.now())
    assert get_delay(environment) <= timedelta()
    checking.run_check(environment)
    assert read(environment).state == "ready"


def test_failed_evaluation_replaces_a_ready_result(environment, evaluate):
    checking.run_check(environment)
    evaluate.side_effect = lambda environment: 1 / 0
    with pytest.raises(ZeroDivisionError):
        checking.run_check(environment)
    assert (read(environment).state, read(environment).unknown_reason) == ("unknown", UnknownReason.CHECK_FAILED)
    assert get_delay(environment) <= checking.MIN_RETRY_DELAY


def test_provider_text_that_postgres_rejects_is_stored(environment, evaluate):
    evaluate.results = [replace(REJECTED_TOKEN, message="a\x00b\ud800")]
    checking.run_check(environment)
    assert read(environment).checks[0].message == "ab?"


def test_details_are_shown_only_where_the_viewer_has_internal_access(environment, evaluate, django_assert_num_queries):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    evaluate.results = [REJECTED_TOKEN, replace(REJECTED_TOKEN, state="at_risk", cause="credentials:2")]
    checking.run_check(environment)
    checking.run_check(staging)
    with django_assert_num_queries(1):
        readiness = get_readiness_by_environment([environment, staging], Visibility(environments={staging.pk}))
    assert readiness[staging.pk].checks[0] == REJECTED_TOKEN
    [check] = readiness[environment.pk].checks
    assert (check.name, check.state, check.cause, check.fix) == ("credentials", "not_ready", "", None)
    assert "Billing" not in check.message


def test_row_cannot_belong_to_another_organisation(environment):
    with pytest.raises(IntegrityError):
        EnvironmentReadiness.objects.create(
            organisation=OrganisationFactory(), environment=environment, due_at=timezone.now()
        )


def test_slow_check_does_not_replace_a_later_one(environment, evaluate):
    def finish_later_check(environment):
        evaluate.side_effect, evaluate.results = lambda environment: None, [REJECTED_TOKEN]
        checking.run_check(environment)

    evaluate.side_effect = finish_later_check
    checking.run_check(environment)
    assert read(environment).state == "not_ready"


def test_check_serves_earlier_requests_but_not_one_made_while_it_runs(environment, evaluate):
    rechecks.request_recheck([environment.pk])
    checking.run_check(environment)
    assert not read(environment).is_recheck_pending
    evaluate.side_effect = lambda environment: rechecks.request_recheck([environment.pk])
    checking.run_check(environment)
    assert read(environment).is_recheck_pending
    assert get_delay(environment) <= rechecks.DEBOUNCE_DELAY


def test_requests_postpone_a_check_only_briefly(environment):
    rechecks.request_recheck([environment.pk])
    advance_time(seconds=4)
    rechecks.request_recheck([environment.pk])
    assert get_delay(environment) > timedelta(seconds=2)
    advance_time(seconds=30)
    rechecks.request_recheck([environment.pk])
    assert get_delay(environment) < timedelta()


def test_ready_environment_is_checked_rarely_and_a_problem_backs_off(environment, evaluate, monkeypatch):
    monkeypatch.setattr(checking, "track_problems", lambda check: None)  # it brings a check forward to confirm a change
    checking.run_check(environment)
    assert timedelta(hours=4) < get_delay(environment) <= timedelta(hours=6)
    evaluate.results = [REJECTED_TOKEN]
    checking.run_check(environment)
    assert get_delay(environment) <= timedelta(minutes=2)

    row = get_row(environment)
    since = timezone.now() - timedelta(hours=1)
    row.results[0]["since"] = since.isoformat()
    row.save()
    checking.run_check(environment)
    assert parse_results(get_row(environment).results)[0].since == since
    assert timedelta(minutes=119) < get_delay(environment) < timedelta(minutes=121)


def test_problem_tracking_receives_both_results(environment, evaluate, monkeypatch):
    checks = []
    monkeypatch.setattr(checking, "track_problems", checks.append)
    checking.run_check(environment)
    evaluate.results = [REJECTED_TOKEN]
    checking.run_check(environment)
    assert [stored.result for stored in checks[1].previous_results] == [PASSED]
    assert [stored.result for stored in checks[1].results] == [REJECTED_TOKEN]


@pytest.mark.parametrize("change", ["recheck", "release"])
def test_never_proven_is_omitted_after_a_change(environment, evaluate, change):
    unproven = replace(PASSED, name=CheckName.DRILL, value="Never", lacks_evidence=True)
    evaluate.results = [PASSED, unproven]
    checking.run_check(environment)
    assert unproven in read(environment).checks
    if change == "recheck":
        rechecks.request_recheck_if_started([environment.pk])
    else:
        environment.live_since = timezone.now()
    assert read(environment).checks == (PASSED,)
