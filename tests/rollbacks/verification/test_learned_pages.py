"""The check and the outcome of a rollback from a release that broke only a learned page."""

from datetime import timedelta

import pytest

from apps.deployments.models import Environment
from apps.health.learned_pages import LearnedPage, PageCheck, PageHealth, load_site, save_pages
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification.error_baseline import run_url_check
from tests.health.support.shop import serve_shop
from tests.rollbacks.support.outcomes import assess_at, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback


@pytest.fixture
def shop():
    with serve_shop() as server:
        yield server


@pytest.fixture
def run(scenario, shop, monkeypatch):
    run = finish_hosting_rollback(scenario, create_approved_run(scenario))
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    Environment.objects.update(public_url=shop.url, probe_settings={}, version_endpoint={})
    run.environment.live_periods.update(assets=None, pages=None)
    return Rollback.objects.get(pk=run.pk)


def store_history(run, status, *, age=timedelta(minutes=1), home_status=200):
    state = PageHealth.WORKING if status == 200 else PageHealth.ERROR
    page = LearnedPage(path="/login", state=state, status=status, is_known=True, had_error=status != 200)
    check = PageCheck(at=run.approved_at - age, public_url=run.environment.public_url, pages=(page,))
    run.environment.live_periods.filter(deployment=run.previous).update(pages=check.model_dump(mode="json"))
    site = load_site(run.environment)
    site.public_url = run.environment.public_url
    save_pages(site, [page])
    store_rounds(run, -120, 0, {"/": home_status})
    store_rounds(run, 10, 400, {"/": 200})


def check_twice(run):
    return [run_url_check(run, {"failing_percent": 1}).passed for _ in range(2)]


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [(500, 200, "better"), (500, 500, "same"), (200, 500, "worse"), (500, 429, "unknown"), (500, 404, "unknown")],
)
def test_outcome_compares_the_page(run, shop, before, after, verdict):
    store_history(run, before)
    shop.statuses["/login"] = after
    assert check_twice(run) == [True, True]
    assert assess_at(run, 400).outcome.verdict == verdict


def test_page_that_is_not_requested_again_has_not_recovered(run):
    store_history(run, 500, home_status=500)
    assert assess_at(run, 400).outcome.verdict == "unknown"


def test_page_that_the_target_lacks_does_not_hide_a_recovery(run, shop):
    store_history(run, 500, home_status=500)
    shop.statuses["/login"] = 404
    check_twice(run)
    assert assess_at(run, 400).outcome.has_recovered


def test_page_that_last_worked_long_ago_does_not_blame_the_rollback(run, shop):
    store_history(run, 200, age=timedelta(days=3), home_status=500)
    shop.statuses["/login"] = 500
    check_twice(run)
    outcome = assess_at(run, 400).outcome
    assert (outcome.verdict, outcome.failing_after) == ("better", ["/login"])


@pytest.mark.parametrize(
    ("home_status", "figures"),
    [(200, "Errors on /login: 100% → 0%."), (500, "Errors: 100% → 0%. Errors on /login: 100% → 0%.")],
)
def test_page_has_its_own_figure_and_is_left_out_of_the_error_rate(run, home_status, figures):
    store_history(run, 500, home_status=home_status)
    check_twice(run)
    assert assess_at(run, 400).outcome.figures == figures
