"""Backlogs delay no urgent check, and checks leave a rollback its rate limit and its threads."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, connections, transaction
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.api.problems import RateLimitError
from apps.deployments.events import HOST_STATUS_CHANGED
from apps.providers.registry import list_providers
from apps.readiness import change_events, checking, rate_limits, rechecks, scheduler
from apps.readiness.current import get_readiness
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.rate_limits import Budget, HostingAccount
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import consume_events
from apps.timeline.isolation import row_security
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.readiness.storage.conftest import REJECTED_TOKEN, advance_time, get_row, settle
from tests.readiness.support.scheduler import TIMEOUT_SECONDS, create_environments, fast_pacing, make_due
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.runners.records import create_enrolled_runner

__all__ = ["fast_pacing", "scenario"]

pytestmark = pytest.mark.django_db(transaction=True)
YEAR_SECONDS = 365 * 24 * 3600


def create_hosted_environment(organisation, **connection_fields):
    hosting = ConnectionFactory(organisation=organisation, **connection_fields)
    return EnvironmentFactory(service__organisation=organisation, connections={"hosting": hosting})


def change_all(environments, monkeypatch):
    """Make an organisation-wide change that counts as a bulk change."""
    monkeypatch.setattr(change_events, "MAX_URGENT_ENVIRONMENTS", len(environments) - 1)
    PersonFactory(organisation=environments[0].organisation)


def test_account_shares_one_budget_of_which_half_is_reserved_for_urgent_checks(evaluate, monkeypatch):
    monkeypatch.setattr(rate_limits, "DEFAULT_BUDGET", Budget(4, YEAR_SECONDS))
    organisation = OrganisationFactory()
    environments = [create_hosted_environment(organisation) for _ in range(5)]
    make_due(environments)
    EnvironmentReadiness.objects.update(is_urgent=False)
    assert scheduler.run_due_checks() == 2
    make_due(environments)
    assert scheduler.run_due_checks() == 2
    other_account = create_hosted_environment(OrganisationFactory())
    make_due([other_account])
    assert scheduler.run_due_checks() == 1
    assert evaluate.environments[-1] == other_account


def test_budget_is_renewed_in_the_next_window(monkeypatch):
    monkeypatch.setattr(rate_limits, "DEFAULT_BUDGET", Budget(1, 60))
    account = HostingAccount(OrganisationFactory().pk, "vercel")
    window_start = timezone.now().replace(second=0, microsecond=0)

    def try_spend_after(seconds):
        monkeypatch.setattr(timezone, "now", lambda: window_start + timedelta(seconds=seconds))
        return rate_limits.try_spend(account, is_urgent=True)

    assert [try_spend_after(seconds) for seconds in (50, 59, 61, 62)] == [True, False, True, False]


def test_every_provider_that_slows_polling_declares_its_rate_limit():
    providers = [provider for provider in list_providers() if provider.min_poll_seconds]
    assert providers
    assert [provider.slug for provider in providers if provider.rate_limit is None] == []
    assert rate_limits.get_budget(HostingAccount(OrganisationFactory().pk, "heroku")) == Budget(56, 3600)


@pytest.mark.parametrize("status", [429, 503])
def test_only_a_rate_limit_postpones_the_other_checks_of_the_account(scenario, status):
    organisation = scenario.environment.organisation
    scenario.publish(ONLY_HOSTING)
    same_account = create_hosted_environment(organisation)
    [other_host] = create_environments(1, organisation)
    other_organisation = create_hosted_environment(OrganisationFactory())
    others = {same_account, other_host, other_organisation}
    make_due(others)
    scenario.outside.inject_fault("status", slug="vercel", reads=True, status=status, retry_after=300, times=100)
    checking.run_check(scenario.environment)

    def list_due():
        return {row.environment for row in scheduler.get_due_rows()} & others

    advance_time(minutes=4)
    assert list_due() == (others - {same_account} if status == 429 else others)
    advance_time(minutes=1)
    assert list_due() == others


@pytest.mark.parametrize("change", ["host error", "release", "deleted target"])
def test_change_to_one_environment_overtakes_a_bulk_change(evaluate, monkeypatch, change):
    monkeypatch.setattr(scheduler, "MAX_CONCURRENT_CHECKS", 1)
    *_, changed = environments = create_environments(3)
    settle(*environments)
    change_all(environments, monkeypatch)
    consume_events()
    advance_time(minutes=1)
    assert not EnvironmentReadiness.objects.filter(is_urgent=True).exists()
    EnvironmentReadiness.objects.exclude(environment=changed).update(due_at=timezone.now() - timedelta(hours=1))
    if change == "host error":
        with transaction.atomic():
            record_event(HOST_STATUS_CHANGED, changed, by=SYSTEM)
        consume_events()
    elif change == "release":
        DeploymentFactory(environment=changed)
        consume_events()
    else:
        rechecks.request_recheck([changed.pk])
    advance_time(seconds=6)
    evaluate.environments.clear()
    assert scheduler.run_due_checks() == 3
    assert evaluate.environments[0] == changed


def test_result_stays_valid_for_an_hour_after_a_bulk_change(evaluate, monkeypatch):
    environments = create_environments(2)
    settle(*environments)
    change_all(environments, monkeypatch)
    consume_events()

    def get_state_after(minutes):
        advance_time(minutes=minutes)
        rechecks.confirm_results()
        return get_readiness(environments[0], FULL_VISIBILITY).state

    assert [get_state_after(59), get_state_after(2)] == ["ready", "unknown"]


def test_new_problem_is_confirmed_ahead_of_a_backlog(evaluate, environment):
    evaluate.results = [REJECTED_TOKEN]
    make_due([environment])
    checking.run_check(environment)
    assert get_row(environment).is_urgent
    row = get_row(environment)
    row.results[0]["since"] = (timezone.now() - timedelta(minutes=2)).isoformat()
    row.save()
    checking.run_check(environment)
    assert not get_row(environment).is_urgent


def test_first_snapshots_do_not_turn_first_checks_into_urgent_ones(evaluate):
    checked, waiting = create_environments(2)
    rechecks.schedule_new_environments()
    checking.run_check(checked)
    rechecks.request_recheck_if_started([checked.pk, waiting.pk])
    assert [get_row(checked).is_urgent, get_row(waiting).is_urgent] == [True, False]


def test_environments_behind_one_runner_are_checked_one_at_a_time(evaluate):
    runner = create_enrolled_runner(OrganisationFactory())
    make_due([create_hosted_environment(runner.organisation, runner=runner.pk) for _ in range(2)])
    may_finish = threading.Event()
    evaluate.side_effect = lambda environment: may_finish.wait(TIMEOUT_SECONDS)
    dispatcher = scheduler.Dispatcher()
    (future,) = dispatcher.start_checks([])
    assert dispatcher.start_checks(dispatcher.running) == {}
    may_finish.set()
    future.result(TIMEOUT_SECONDS)


def test_hanging_manual_checks_cannot_take_every_web_thread(evaluate, environment, admin):
    started, may_finish = threading.Semaphore(0), threading.Event()

    def hang(environment):
        started.release()
        assert may_finish.wait(TIMEOUT_SECONDS)

    def check():
        try:
            checking.check_now(environment, by=admin)
        finally:
            connections.close_all()

    evaluate.side_effect = hang
    with ThreadPoolExecutor(checking.MAX_CONCURRENT_MANUAL_CHECKS) as threads:
        checks = [threads.submit(check) for _ in range(checking.MAX_CONCURRENT_MANUAL_CHECKS)]
        assert all(started.acquire(timeout=TIMEOUT_SECONDS) for _ in checks)
        with pytest.raises(RateLimitError):
            checking.check_now(environment, by=admin)
        may_finish.set()
    assert [future.result() for future in checks] == [None] * len(checks)
    checking.check_now(environment, by=admin)


def test_connection_is_released_unless_it_is_restricted_to_a_tenant():
    row_security.set_tenant(OrganisationFactory().pk)
    row_security.release_connection()
    assert connection.connection is not None
    row_security.clear_tenant()
    row_security.release_connection()
    assert connection.connection is None
