"""Readiness on the overview and the service page."""

from __future__ import annotations

from datetime import timedelta

from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.rechecks import request_recheck
from apps.readiness.results import ReadinessState
from tests.deployments.factories import EnvironmentFactory
from tests.readiness.reporting.conftest import build_failure, create_scoped_person
from tests.support.clients import sign_in

REJECTED = build_failure(message="Token <b> rejected.")
ESCAPED_MESSAGE = "Token &lt;b&gt; rejected."
EXPIRING = build_failure(state=ReadinessState.AT_RISK, cause="expiry", message="Token expires soon.")
SERVICE_URL = "/services/portal/"


def test_overview_shows_the_worst_reason_and_the_service_page_every_fix(production, store_check, ivo):
    store_check(production, EXPIRING, REJECTED)
    browser = sign_in(ivo)
    overview = browser.get("/").text
    assert 'data-readiness="not_ready"' in overview
    assert ESCAPED_MESSAGE in overview
    assert EXPIRING.message not in overview
    page = browser.get(SERVICE_URL).text
    assert page.index(ESCAPED_MESSAGE) < page.index(EXPIRING.message)
    assert page.count('href="/connections/">View details</a>') == 2


def test_stale_result_is_shown_as_unknown(production, store_check, ivo):
    store_check(production)
    EnvironmentReadiness.objects.update(checked_at=Now() - timedelta(days=1))
    browser = sign_in(ivo)
    for url in ("/", SERVICE_URL):
        assert 'data-readiness="unknown"' in browser.get(url).text


def test_check_again_runs_the_real_checks(production, ivo):
    response = sign_in(ivo).post(reverse("readiness:check", args=["portal", "production"]), follow=True)
    assert 'data-check="target" data-state="not_ready"' in response.text


def test_details_need_internal_access(production, store_check, sam):
    store_check(production, REJECTED)
    assert "data-readiness" not in sign_in(sam).get(SERVICE_URL).text
    page = sign_in(create_scoped_person(production, SEE, REGISTER_DEPLOYMENTS)).get(SERVICE_URL).text
    assert 'data-check="credentials" data-state="not_ready"' in page
    assert ESCAPED_MESSAGE not in page


def test_long_overview_lists_the_environment_that_is_not_ready(production, store_check, ivo, monkeypatch):
    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 1)
    store_check(production)
    store_check(EnvironmentFactory(service=production.service, name="us"), REJECTED)
    assert 'data-readiness="not_ready"' in sign_in(ivo).get("/").text


def test_readiness_queries_do_not_grow_with_the_environments(production, store_check, ivo):
    for name in ("eu", "us", "ap"):
        environment = EnvironmentFactory(service=production.service, name=name, requires_rollback_readiness=True)
        store_check(environment, REJECTED)
    browser = sign_in(ivo)
    for url in ("/", SERVICE_URL):
        with CaptureQueriesContext(connection) as queries:
            browser.get(url)
        assert sum('FROM "readiness_' in query["sql"] for query in queries) == (1 if url == "/" else 3)


def test_proposal_says_when_its_readiness_problems_are_being_rechecked(production, store_check, ivo):
    store_check(production, REJECTED)
    browser = sign_in(ivo)
    url = reverse("rollbacks:new", query={"environment": production.pk})
    assert "data-recheck-pending" not in browser.get(url).text
    request_recheck([production.pk])
    page = browser.get(url).text
    assert "data-recheck-pending" in page
    assert ESCAPED_MESSAGE in page
