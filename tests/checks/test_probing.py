"""The outside probe: rounds, one process at a time, and what the chart makes of them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.checks import pace, readings
from apps.checks.models import Probe, ProbeRound
from apps.checks.probe import probe, probe_due
from apps.deployments.views.service_page import shown_environments
from apps.incidents.health import health
from apps.incidents.page.chart import picture
from apps.timeline.models import Event
from tests.incidents.factories import IncidentFactory, place, released


def rounds(environment, *failures, every=10, requests=10, ago=0):
    """Keep rounds of the past, the last one `ago` seconds ago."""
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


def test_a_round_tells_how_many_failed_how_slow_and_which_version(environment):
    environment.probe = {"paths": ["/share/probe"], "times": 20}
    made = probe(environment)
    assert (made.requests, made.version) == (20, "v2.31.0")
    assert 0 < made.failures < 20
    assert made.slowest_ms > 100
    assert made.detail == "/site/motion-mavericks/share/probe answered 500"


def test_the_next_round_sees_that_it_is_well_again(environment, heal):
    assert probe(environment).failures == 1
    heal()
    made = probe(environment)
    assert (made.failures, made.version) == (0, "v2.30.4")


def test_an_address_that_does_not_answer_counts_as_failed(environment, outside):
    outside.fault("reset_before", slug="site", reads=True, times=2)
    made = probe(environment)
    assert (made.requests, made.failures, made.version) == (1, 1, "")
    assert made.slowest_ms is None


def test_without_a_public_address_there_is_no_round(environment):
    environment.public_url = ""
    assert probe(environment) is None


@pytest.mark.django_db(transaction=True)
def test_many_workers_make_one_round(environment):
    def tick(_):
        try:
            return probe_due()
        finally:
            connections.close_all()

    with ThreadPoolExecutor(6) as threads:
        assert sum(threads.map(tick, range(6))) == 1
    assert ProbeRound.objects.count() == 1
    assert probe_due() == 0


@pytest.mark.parametrize("every", [None, 3, 1e300, -5, "soon", [1]])
def test_nobody_can_spoil_the_clock(environment, every):
    environment.probe = {"every_seconds": every, "paths": "x", "times": "many"}
    environment.save()
    assert probe_due() == 1
    clock = Probe.objects.get()
    assert timedelta(0) < clock.next_at - timezone.now() <= timedelta(hours=1)


def test_who_is_asked_late_is_not_asked_later_each_time(environment):
    probe_due()
    late = timezone.now() - timedelta(seconds=3)
    Probe.objects.update(next_at=late)
    assert probe_due() == 1
    assert Probe.objects.get().next_at == late + timedelta(seconds=10)


def test_rounds_of_many_cost_no_more_queries_than_one(environment):
    for slug in ("b", "c", "d"):
        place(environment.organisation, slug, public_url=environment.public_url, serving=environment.serving)
    for _ in range(2):  # the second round believes what the first has seen
        Probe.objects.update(next_at=timezone.now())
        probe_due()
    asked = []
    for some in (Probe.objects.filter(environment=environment), Probe.objects.all()):
        some.update(next_at=timezone.now())
        with CaptureQueriesContext(connection) as queries:
            made = probe_due()
        asked.append((made, len(queries)))
    assert asked == [(1, asked[0][1]), (4, asked[0][1])]


@pytest.mark.parametrize(
    ("every", "ago", "said"),
    [
        (10, 0, "Every 10 s."),
        (12, 5, "Every 10 s."),
        (20, 0, "Every 20 s instead of every 10 s, because the workers do not keep up. "),
        (10, 600, "Every 600 s instead of every 10 s, because the workers do not keep up. "),
    ],
)
def test_a_probe_that_does_not_keep_its_pace_says_by_how_much(environment, every, ago, said):
    assert pace.sentences([environment]) == {}
    rounds(environment, 0, 0, 0, 0, 0, 0, every=every, ago=ago)
    (shown,) = shown_environments(environment.service)
    assert shown.measuring.startswith(said)


def test_the_series_is_thinned_to_what_a_chart_can_show(environment):
    rounds(environment, *([0] * 500 + [5] * 500))
    since = timezone.now() - timedelta(seconds=10_010)
    points = readings.error_series(environment, since)
    assert len(points) <= readings.POINTS + 1
    assert (points[0][1], points[-1][1]) == (0.0, 50.0)
    assert points == sorted(points)


def test_where_nothing_was_measured_the_line_breaks_off(environment):
    rounds(environment, 1, 1, 1, ago=600)
    rounds(environment, 2, 2)
    values = [value for _, value in readings.error_series(environment, timezone.now() - timedelta(minutes=15))]
    assert values == [10.0, 10.0, 10.0, None, 20.0, 20.0]


def test_the_figures_compare_now_with_the_hour_before_the_release(environment):
    rounds(environment, *([0] * 90 + [4] * 6), every=10)
    figures = readings.readings(environment, before=timezone.now() - timedelta(seconds=65))
    assert (figures.now_percent, figures.before_percent, figures.stale) == (40.0, 0.0, False)
    assert (figures.slowest_ms, figures.before_slowest_ms) == (104, 100)
    assert readings.readings(environment, now=timezone.now() + timedelta(minutes=5)).stale


def test_nothing_measured_is_said_as_nothing(environment):
    figures = readings.readings(environment)
    assert (figures.now_percent, figures.stale) == (None, True)
    assert readings.error_series(environment, timezone.now() - timedelta(hours=1)) == []


def test_the_picture_marks_the_release_and_the_declaration(environment):
    release = released(environment, "v2.31.0", 5)
    incident = IncidentFactory(environment=environment, started_at=timezone.now() - timedelta(minutes=3))
    rounds(environment, 0, 0, 5, 5, 5, every=60)
    drawn = picture(incident, release)
    assert [mark["label"] for mark in drawn.marks] == ["v2.31.0", "Declared"]
    assert drawn.failing
    assert len(drawn.points) == 5


def test_rising_and_falling_errors_are_recorded_once_each(environment, heal):
    incident = IncidentFactory(environment=environment)
    kinds = Event.objects.filter(kind__startswith="environment.errors").order_by("pk")
    for _ in range(3):
        probe_due_now(environment)
    heal()
    ProbeRound.objects.update(at=timezone.now() - timedelta(minutes=5))
    for _ in range(3):
        probe_due_now(environment)
    assert [(event.kind, event.incident_id) for event in kinds] == [
        ("environment.errors_risen", incident.pk),
        ("environment.errors_fallen", incident.pk),
    ]


def probe_due_now(environment):
    Probe.objects.filter(environment=environment).update(next_at=timezone.now())
    assert probe_due() == 1


@pytest.mark.parametrize(
    ("failures", "requests", "ago", "state", "text"),
    [
        ([0, 0], 20, 0, "in_order", "0 % of requests fail (limit 1 %)"),
        ([0, 5], 20, 0, "broken", "25 % of requests fail (limit 1 %)"),
        ([5, 0], 20, 0, "in_order", "0 % of requests fail (limit 1 %)"),
        ([0, 0, 1, 0, 0, 0, 0], 1, 0, "broken", "1 of 6 requests failed (limit 1 %)"),
        ([0, 0], 20, 300, "unmeasured", ""),
        ([], 20, 0, "unmeasured", ""),
    ],
)
def test_an_environment_is_in_order_only_while_its_limit_is_measured_and_holds(
    environment, failures, requests, ago, state, text
):
    rounds(environment, *failures, requests=requests, ago=ago)
    found = health(environment)
    assert (found.state, found.text) == (state, text)


def test_a_probe_that_asks_seldom_is_not_called_silent_between_two_rounds(environment):
    environment.probe = {"every_seconds": 300}
    rounds(environment, 0, ago=400)
    assert health(environment).state == "in_order"


def test_a_name_that_is_not_known_from_here_says_nothing_about_the_service(environment):
    environment.public_url = "https://nowhere.invalid"
    environment.save(update_fields=["public_url"])
    made = probe(environment)
    assert (made.requests, made.failures) == (0, 0)
    assert "could not be resolved" in made.detail
    assert health(environment).state == "unmeasured"


def test_what_the_release_before_answered_tells_nothing_of_the_one_that_is_live(environment):
    rounds(environment, 1, 1, 0, every=15, requests=1)
    assert readings.readings(environment).now_percent == pytest.approx(66.7, abs=0.1)
    environment.live_since = timezone.now() - timedelta(seconds=10)
    assert readings.readings(environment).now_percent == 0
    ((_, measured),) = readings.measurements([environment], timezone.now())
    assert measured.holds
