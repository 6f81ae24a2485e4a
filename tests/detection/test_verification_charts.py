"""Verification verdicts and their charts on the service page."""

from datetime import timedelta

import pytest
from django.db import connection
from django.template.loader import render_to_string
from django.test.utils import CaptureQueriesContext

from apps.deployments.models import Deployment
from apps.health.models import ReleaseObservation, VerificationSample
from apps.releases.verification.charts import load_charts
from tests.deployments.conftest import ada, mavericks
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.html import compact_html
from tests.support.clients import sign_in

__all__ = ["ada", "mavericks"]

MINUTE = timedelta(minutes=1)


@pytest.fixture
def environment(mavericks):
    return EnvironmentFactory(service__organisation=mavericks, service__slug="shop")


def observe(deployment, state, *, minutes=range(30), baseline_minutes=30, **measurements):
    """Store a verdict, with one sample a minute from before and after the release."""
    reason = f"{deployment.version} is {state}."
    Deployment.objects.filter(pk=deployment.pk).update(verification_state=state, verification_reason=reason)
    deployment.refresh_from_db()
    period = deployment.live_periods.get()
    start = period.started_at
    observation = ReleaseObservation.objects.create(
        organisation=deployment.organisation,
        live_period=period,
        state=state,
        created_at=start,
        started_at=start,
        ends_at=start + 30 * MINUTE,
        finished_at=None if state == "pending" else start + 30 * MINUTE,
        baseline_version="v0",
    )
    common = {"organisation": deployment.organisation, "observation": observation, "requests": 10}
    before = [
        VerificationSample(**common, is_baseline=True, measured_at=start - (minute + 1) * MINUTE, latency_ms=100)
        for minute in range(baseline_minutes)
    ]
    after = [VerificationSample(**common, measured_at=start + minute * MINUTE, **measurements) for minute in minutes]
    VerificationSample.objects.bulk_create([*before, *after])
    return observation


def get_charts(deployment):
    return load_charts([deployment.environment], [deployment])[deployment.pk]


def test_page_shows_every_verdict_with_its_reason_and_chart(environment, ada):
    observe(DeploymentFactory(environment=environment, version="v1", hours_ago=4), "verified", latency_ms=110)
    observe(DeploymentFactory(environment=environment, version="v2", hours_ago=3), "failed", failures=4)
    observe(DeploymentFactory(environment=environment, version="v3", hours_ago=2), "inconclusive", minutes=[])
    observe(DeploymentFactory(environment=environment, version="v4"), "pending", minutes=[1], latency_ms=1250)

    html = compact_html(sign_in(ada).get("/services/shop/"))

    for reason in ("v1 is verified.", "v2 is failed.", "v3 is inconclusive.", "v4 is pending."):
        assert reason in html
    assert "Latency: 100 ms before the release, 110 ms after it" in html
    assert "Error rate: 0% before the release, 40% after it; threshold 1%" in html
    assert "Error rate: 0% before the release, no data after it" in html
    assert "Latency: 100 ms before the release, 1250 ms after it" in html


def test_live_updates_include_the_verdict_of_the_live_release(environment, ada):
    observe(DeploymentFactory(environment=environment, version="v1"), "failed", failures=4)

    html = compact_html(sign_in(ada).get("/services/shop/now/"))

    assert 'data-verification="failed"' in html
    assert "40%" in html
    assert "v1 is failed." in html  # the table has no row for some causes, such as a learned page


def test_chart_queries_do_not_grow_with_the_history(environment, ada):
    browser = sign_in(ada)
    query_counts = []
    for hours_ago in (3, 2, 1):
        observe(DeploymentFactory(environment=environment, hours_ago=hours_ago), "verified")
        with CaptureQueriesContext(connection) as queries:
            browser.get("/services/shop/")
        query_counts.append(sum('"detection_' in query["sql"] for query in queries))

    assert query_counts[0] == query_counts[-1] > 0


def test_chart_shows_the_observation_behind_the_verdict(environment):
    deployment = DeploymentFactory(environment=environment)
    observe(deployment, "failed", failures=4)
    retry = observe(deployment, "inconclusive")
    ReleaseObservation.objects.filter(pk=retry.pk).update(created_at=retry.created_at + MINUTE)
    Deployment.objects.update(verification_state="failed")

    assert get_charts(deployment)[0].after.summary == "40%"


def test_line_breaks_where_nothing_was_measured(environment):
    deployment = DeploymentFactory(environment=environment)
    observation = observe(deployment, "inconclusive", baseline_minutes=0)
    gap = (observation.started_at + 5 * MINUTE, observation.started_at + 20 * MINUTE)
    observation.samples.filter(measured_at__range=gap).update(problem="source_error", failures=10)

    (chart,) = get_charts(deployment)

    assert (chart.before.summary, chart.before.path) == ("no data", "")
    assert chart.after.summary == "0%"
    assert chart.after.path.count("M") == 2


@pytest.mark.parametrize(
    ("paths", "failing_path", "label"),
    [(["/"], "/", "home page"), (["/", "/cart"], "/", "home page"), (["/", "/cart"], "/cart", "/cart")],
)
def test_table_names_the_path_whose_error_rate_it_shows(environment, paths, failing_path, label):
    deployment = DeploymentFactory(environment=environment)
    observation = observe(deployment, "failed", minutes=range(len(paths)), baseline_minutes=0)
    for sample, path in zip(observation.samples.all(), paths, strict=True):
        observation.samples.filter(pk=sample.pk).update(path=path, failures=10 if path == failing_path else 0)

    html = render_to_string("detection/_verification_table.html", {"charts": get_charts(deployment)})

    assert f'Error rate <span class="muted">{label}</span>' in html
    assert "<strong>100%</strong>" in html


def test_error_chart_combines_all_paths_unless_one_got_worse(environment):
    deployment = DeploymentFactory(environment=environment)
    observation = observe(deployment, "verified", minutes=[0, 1], baseline_minutes=2)
    observation.samples.update(path="/")
    cart = observation.samples.filter(measured_at__range=(observation.started_at - MINUTE, observation.started_at))
    cart.update(path="/cart", failures=2)
    assert get_charts(deployment)[0].after.summary == "10%"

    cart.filter(is_baseline=False).update(failures=4)
    assert get_charts(deployment)[0].after.summary == "40%"


@pytest.mark.parametrize(
    ("minute", "fields", "summary"),
    [
        pytest.param(1, {"unavailable": 10}, "0%", id="start-up"),
        pytest.param(1, {}, "25%", id="error response at the start"),
        pytest.param(3, {"unavailable": 10}, "25%", id="restart"),
        pytest.param(3, {"problem": "incomplete"}, "25%", id="incomplete"),
    ],
)
def test_chart_counts_the_same_failures_as_the_verdict(environment, minute, fields, summary):
    deployment = DeploymentFactory(environment=environment)
    observation = observe(deployment, "inconclusive", minutes=[1, 2, 3, 4])
    observation.samples.filter(measured_at=observation.started_at + minute * MINUTE).update(failures=10, **fields)

    assert get_charts(deployment)[0].after.summary == summary


def test_chart_omits_the_switch_to_the_next_release(environment):
    deployment = DeploymentFactory(environment=environment)
    observation = observe(deployment, "inconclusive", minutes=range(10))
    last_seen_at = observation.started_at + 7 * MINUTE
    observation.samples.filter(measured_at__gt=last_seen_at).update(failures=10, unavailable=10)
    deployment.live_periods.update(last_seen_at=last_seen_at, ended_at=last_seen_at + 3 * MINUTE)

    assert get_charts(deployment)[0].after.summary == "0%"


def test_only_the_charts_of_a_replaced_release_are_cached(environment):
    deployments = [DeploymentFactory(environment=environment, hours_ago=hours) for hours in (4, 2)]
    for deployment in deployments:
        observe(deployment, "failed", failures=4)
    load_charts([environment], deployments)
    VerificationSample.objects.update(failures=5)

    assert [get_charts(deployment)[0].after.summary for deployment in deployments] == ["40%", "50%"]
