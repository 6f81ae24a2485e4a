"""The external probe: rounds, scheduling across workers and chart data."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.checks import probe_interval
from apps.checks.models import Probe
from apps.checks.probe import run_due_probes
from apps.checks.templatetags.probe_intervals import describe_probe_intervals
from apps.dashboard.environment_statuses import get_health_status
from apps.deployments.models import Deployment
from apps.health.models import ProbeRound
from apps.health.samples import readings
from apps.health.status import get_health
from apps.releases.views.service_page import build_environment_panels
from apps.rollbacks.progress.chart import build_chart
from apps.timeline.models import Event
from tests.checks.support.probing import probe_environment
from tests.health.states import get_health_state
from tests.incidents.factories import IncidentFactory, create_live_deployment, create_production_environment
from tests.runners.support.private_site import serve_site


def create_rounds(environment, *failures, every=10, requests=10, ago=0):
    """Create one past probe round per entry in `failures`, `every` seconds apart, the last one `ago` seconds ago."""
    now = timezone.now()
    return ProbeRound.objects.bulk_create(
        ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=now - timedelta(seconds=ago + every * (len(failures) - 1 - number)),
            requests=requests,
            failures=failed,
            slowest_ms=100 + failed,
        )
        for number, failed in enumerate(failures)
    )


def test_round_records_failures_latency_and_version(environment):
    environment.probe_settings = {"paths": ["/share/probe"], "times": 20}
    probe_round = probe_environment(environment)
    assert (probe_round.requests, probe_round.version) == (20, "v2.31.0")
    assert 0 < probe_round.failures < 20
    assert probe_round.slowest_ms > 100
    assert probe_round.detail == "/site/motion-mavericks/share/probe returned 500"


def test_next_round_detects_recovery(environment, restore_good_release):
    assert probe_environment(environment).failures == 1
    restore_good_release()
    probe_round = probe_environment(environment)
    assert (probe_round.failures, probe_round.version) == (0, "v2.30.4")


def test_connection_reset_counts_as_failure(environment, provider_simulators):
    provider_simulators.inject_fault("reset_before", slug="site", reads=True, times=2)
    probe_round = probe_environment(environment)
    assert (probe_round.requests, probe_round.failures, probe_round.version) == (1, 1, "")
    assert probe_round.slowest_ms is None


@pytest.mark.parametrize(
    ("location", "status", "counts", "detail"),
    [
        ("/login?token=secret", 200, (1, 0), ""),
        ("/login?token=secret", 500, (1, 1), "/ redirected to /login, which returned 500"),
        ("/", 200, (1, 1), "/ redirected to /, which returned 302 in a chain of redirects that does not end"),
        ("/login", 401, (0, 0), "/ redirected to /login, which returned 401 from a sign-in check"),
        ("https://sso.invalid/", 500, (0, 0), "/ returned 302 to https://sso.invalid/, which checks do not follow"),
    ],
)
def test_round_counts_the_page_behind_a_redirect(environment, tmp_path, monkeypatch, location, status, counts, detail):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    with serve_site(tmp_path) as site:
        site.redirects, site.status = {"/": location}, status
        environment.public_url, environment.probe_settings, environment.version_endpoint = site.url, {}, {}
        probe_round = probe_environment(environment)
    assert (probe_round.requests, probe_round.failures) == counts
    assert probe_round.detail.partition(". ")[0] == detail


def test_round_reads_the_version_behind_a_redirect(environment, tmp_path, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    with serve_site(tmp_path) as site:
        site.redirects, site.body = {"/version": "/version/"}, b'{"version": "v7"}'
        environment.public_url, environment.version_endpoint = site.url, {"path": "/version", "json": "version"}
        assert probe_environment(environment).version == "v7"


def test_no_round_without_public_url(environment):
    environment.public_url = ""
    assert probe_environment(environment) is None


@pytest.mark.django_db(transaction=True)
def test_concurrent_workers_run_one_round(environment):
    def tick(_):
        """Each run returns how many rounds it made, so six concurrent runs must total one."""
        try:
            return run_due_probes()
        finally:
            connections.close_all()

    with ThreadPoolExecutor(6) as threads:
        assert sum(threads.map(tick, range(6))) == 1
    assert ProbeRound.objects.count() == 1
    assert run_due_probes() == 0


@pytest.mark.parametrize("every", [None, 3, 1e300, -5, "soon", [1]])
def test_invalid_probe_settings_keep_interval_in_bounds(environment, every):
    environment.probe_settings = {"every_seconds": every, "paths": "x", "times": "many"}
    environment.save()
    assert run_due_probes() == 1
    clock = Probe.objects.get()
    assert timedelta(0) < clock.next_at - timezone.now() <= timedelta(hours=1)


@pytest.mark.core
def test_late_probe_does_not_drift(environment):
    run_due_probes()
    late = timezone.now() - timedelta(seconds=3)
    Probe.objects.update(next_at=late)
    assert run_due_probes() == 1
    # The next round is one 10-second interval after the scheduled time, not after now.
    assert Probe.objects.get().next_at == late + timedelta(seconds=10)


def test_query_count_is_independent_of_probe_count(environment):
    for slug in ("b", "c", "d"):
        create_production_environment(
            environment.organisation,
            slug,
            public_url=environment.public_url,
            version_endpoint=environment.version_endpoint,
        )
    for _ in range(2):  # warm up: the second round confirms the first one's observation
        Probe.objects.update(next_at=timezone.now())
        run_due_probes()
    query_counts = []
    for probes in (Probe.objects.filter(environment=environment), Probe.objects.all()):
        probes.update(next_at=timezone.now())
        with CaptureQueriesContext(connection) as queries:
            round_count = run_due_probes()
        query_counts.append((round_count, len(queries)))
    # Each entry is (rounds run, queries): four probes cost as many queries as one.
    assert query_counts == [(1, query_counts[0][1]), (4, query_counts[0][1])]


@pytest.mark.parametrize(
    ("every", "ago", "expected_text"),
    [
        (10, 0, "Every 10s."),
        (12, 5, "Every 10s."),
        (20, 0, "Every 20s instead of every 10s. "),
        (10, 600, "Every 600s instead of every 10s. "),
    ],
)
def test_lagging_probe_reports_actual_interval(environment, every, ago, expected_text):
    """The rounds are `every` seconds apart, and the last was `ago` seconds ago. The configured interval is 10s."""
    assert probe_interval.describe_intervals([environment]) == {}
    create_rounds(environment, 0, 0, 0, 0, 0, 0, every=every, ago=ago)
    notes = describe_probe_intervals(build_environment_panels(environment.service))
    assert notes[environment.pk].startswith(expected_text)


def test_error_series_is_downsampled(environment):
    # 1,000 rounds over 10,000 seconds: the first half has no failures, the second 5 of 10.
    create_rounds(environment, *([0] * 500 + [5] * 500))
    since = timezone.now() - timedelta(seconds=10_010)
    points = readings.get_error_rate_series(environment, since)
    assert len(points) <= readings.MAX_CHART_POINTS + 1
    # Each point is (time, error percent).
    assert (points[0][1], points[-1][1]) == (0.0, 50.0)
    assert points == sorted(points)


def test_error_series_has_gap_without_measurements(environment):
    # Each round has 10 requests, so 1 failure is 10% and 2 are 20%.
    create_rounds(environment, 1, 1, 1, ago=600)
    create_rounds(environment, 2, 2)
    values = [value for _, value in readings.get_error_rate_series(environment, timezone.now() - timedelta(minutes=15))]
    assert values == [10.0, 10.0, None, 20.0]  # the first window after a gap has too few requests


def test_steady_error_rate_of_single_requests_is_drawn_as_steady(environment):
    create_rounds(environment, *[1, 0, 0, 1, 0, 0, 0, 1, 0, 0] * 9, requests=1)
    points = readings.get_error_rate_series(environment, timezone.now() - timedelta(hours=1))
    assert len(points) > 40
    assert all(25 <= percent <= 36 for _, percent in points)
    metrics = readings.get_readings(environment)
    assert (metrics.error_percent, metrics.sample_description) == (30, "9 of 30 requests in 5 min")


@pytest.mark.parametrize(
    ("failures", "point_count"), [pytest.param([1] * 12, 11, id="outage"), pytest.param([0, 1] * 6, 7, id="partial")]
)
def test_release_that_was_rolled_back_quickly_stays_on_the_chart(environment, failures, point_count):
    rounds = create_rounds(environment, *[0] * 40, *failures, *[0] * 40, requests=1)
    for first_round in (rounds[40], rounds[-40]):
        ProbeRound.objects.filter(at__gte=first_round.at).update(live_since=first_round.at)
    points = readings.get_error_rate_series(environment, rounds[0].at)
    assert sum(percent > 0 for _, percent in points) == point_count


def test_metrics_compare_now_with_hour_before_release(environment):
    # 90 healthy rounds, then 6 with 4 of 10 requests failing. Latency is 100 ms plus the failure count.
    create_rounds(environment, *([0] * 90 + [4] * 6), every=10)
    release = Deployment(deployed_at=timezone.now() - timedelta(seconds=65))
    metrics = readings.add_baseline(readings.get_readings(environment), environment, release, release.deployed_at)
    assert (metrics.error_percent, metrics.baseline_error_percent, metrics.stale) == (40.0, 0.0, False)
    assert (metrics.max_latency_ms, metrics.baseline_max_latency_ms) == (104, 100)
    assert readings.get_readings(environment, now=timezone.now() + timedelta(minutes=5)).stale


@pytest.mark.parametrize(("seconds", "is_overdue"), [(12, False), (25, True)])
def test_reading_is_overdue_after_a_missed_round(environment, seconds, is_overdue):
    [latest] = create_rounds(environment, 0)
    metrics = readings.get_readings(environment, now=latest.at + timedelta(seconds=seconds))
    assert (metrics.is_overdue, metrics.stale) == (is_overdue, False)


@pytest.mark.parametrize(
    ("earlier_failures", "round_count", "state"), [(1, 2, "unknown"), (1, 3, "healthy"), (0, 1, "healthy")]
)
def test_first_requests_to_a_release_do_not_prove_a_recovery(environment, earlier_failures, round_count, state):
    rounds = create_rounds(environment, *[earlier_failures] * 3, *[0] * round_count, requests=1)
    ProbeRound.objects.filter(at__gte=rounds[3].at).update(live_since=rounds[3].at)
    assert get_health_status(environment, get_health(environment)).state == state


def test_metrics_are_empty_and_stale_without_rounds(environment):
    metrics = readings.get_readings(environment)
    assert (metrics.error_percent, metrics.stale) == (None, True)
    assert readings.get_error_rate_series(environment, timezone.now() - timedelta(hours=1)) == []


def test_chart_marks_release_and_declaration(environment):
    release = create_live_deployment(environment, "v2.31.0", 5)
    incident = IncidentFactory(environment=environment, started_at=timezone.now() - timedelta(minutes=3))
    create_rounds(environment, 0, 0, 5, 5, 5, every=60)
    chart = build_chart(incident, release)
    assert [mark["label"] for mark in chart.marks] == ["v2.31.0", "Declared"]
    assert chart.is_failing
    assert chart.points[-1] == (chart.readings.at, chart.readings.error_percent)


def test_rising_and_falling_errors_are_recorded_once_each(environment, restore_good_release):
    incident = IncidentFactory(environment=environment)
    events = Event.objects.filter(kind__startswith="environment.errors").order_by("pk")
    for _ in range(3):
        probe_due_now(environment)
    restore_good_release()
    ProbeRound.objects.update(at=timezone.now() - timedelta(minutes=5))
    for _ in range(3):
        probe_due_now(environment)
    assert [(event.kind, event.incident_id) for event in events] == [
        ("environment.errors_risen", incident.pk),
        ("environment.errors_fallen", incident.pk),
    ]


def probe_due_now(environment):
    """Make the environment's probe due and run one round."""
    Probe.objects.filter(environment=environment).update(next_at=timezone.now())
    assert run_due_probes() == 1


@pytest.mark.parametrize(
    ("failures", "requests", "ago", "state", "text"),
    [
        ([0, 0], 20, 0, "in_order", "0% error rate (0 of 40 requests in 1 min, threshold 1%)"),
        ([0, 5], 20, 0, "broken", "12.5% error rate (5 of 40 requests in 1 min, threshold 1%)"),
        ([5, *[0] * 6], 20, 0, "in_order", "0% error rate (0 of 120 requests in 1 min, threshold 1%)"),
        ([0, 0, 1, 0, 0, 0, 0], 1, 0, "broken", "14.3% error rate (1 of 7 requests in 2 min, threshold 1%)"),
        ([0, 0], 20, 300, "unmeasured", ""),
        ([], 20, 0, "unmeasured", ""),
    ],
)
def test_environment_is_healthy_only_with_recent_rounds_within_limit(environment, failures, requests, ago, state, text):
    """`failures` holds each round's failure count, oldest first; the last round was `ago` seconds ago."""
    create_rounds(environment, *failures, requests=requests, ago=ago)
    health_status = get_health(environment)
    assert (get_health_state(health_status), health_status.text) == (state, text)


def test_infrequent_probe_is_not_stale_between_rounds(environment):
    environment.probe_settings = {"every_seconds": 300}
    create_rounds(environment, 0, ago=400)
    assert get_health_state(get_health(environment)) == "in_order"


def test_dns_failure_counts_as_unmeasured(environment):
    environment.public_url = "https://nowhere.invalid"
    environment.save(update_fields=["public_url"])
    probe_round = probe_environment(environment)
    assert (probe_round.requests, probe_round.failures) == (0, 0)
    assert "Could not resolve host" in probe_round.detail
    assert get_health_state(get_health(environment)) == "unmeasured"


def test_rounds_of_previous_release_are_ignored(environment):
    *_, latest = create_rounds(environment, 1, 1, 0, every=15, requests=1)
    assert readings.get_readings(environment).error_percent == pytest.approx(66.7, abs=0.1)
    ProbeRound.objects.filter(pk=latest.pk).update(live_since=latest.at)
    assert readings.get_readings(environment).error_percent == 0
    assert get_health_state(get_health(environment)) == "in_order"


def test_later_release_does_not_change_the_past_of_a_chart(environment):
    create_rounds(environment, *[5] * 12, ago=130)
    for probe_round in create_rounds(environment, *[0] * 12, ago=10):
        ProbeRound.objects.filter(pk=probe_round.pk).update(live_since=environment.created_at)
    since, until = timezone.now() - timedelta(minutes=10), timezone.now()
    points = readings.get_error_rate_series(environment, since, until)
    assert {percent for _, percent in points} == {50, 0}

    create_live_deployment(environment, "v3", 0)
    environment.refresh_from_db()

    assert readings.get_error_rate_series(environment, since, until) == points


def test_backlog_is_worked_off_in_one_call(environment, monkeypatch):
    monkeypatch.setattr("apps.checks.probe.MAX_ROUNDS_IN_FLIGHT", 2)
    for slug in ("b", "c"):
        create_production_environment(environment.organisation, slug, public_url=environment.public_url)
    assert run_due_probes() == 3
