"""The status page, banner and feeds through every incident transition, and the 90-day uptime history."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from xml.etree import ElementTree

import pytest
from django.utils import timezone

from apps.deployments.models import MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.status_pages.models import Component, DailyCheckSummary
from apps.status_pages.status_page import public_page
from apps.status_pages.status_page.check_summaries import summarise_checks
from apps.status_pages.status_page.uptime import list_histories
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.resolution import post_resolution
from apps.timeline.audit_log import SYSTEM
from tests.communications.support.public import PAGE, amy, create_probe_round, open_status_page
from tests.incidents.factories import IncidentFactory, create_production_environment

__all__ = ["amy", "open_status_page"]
pytestmark = pytest.mark.usefixtures("open_status_page")
DAY, HOUR = timedelta(days=1), timedelta(hours=1)
NOW = datetime(2026, 8, 18, 12, tzinfo=UTC)


def list_feed_labels(client):
    """Return the label of each feed entry, newest first, after checking that both feeds agree."""
    atom, rss = (ElementTree.fromstring(client.get(f"{PAGE}feed.{name}").content) for name in ("atom", "rss"))
    titles = [title.text for title in atom.findall("{*}entry/{*}title")]
    assert titles == [title.text for title in rss.findall("channel/item/title")]
    return [title.partition(":")[0] for title in titles]


def list_banner_phases(client):
    return [entry["phase"] for entry in client.get(f"{PAGE}banner.json").json()["incidents"]]


def create_resolved_incidents(environment, *periods, severity="P1", externally_visible=True):
    first_number = Incident.objects.count() + 1
    Incident.objects.bulk_create(
        Incident(
            organisation=environment.organisation,
            service=environment.service,
            environment=environment,
            number=number,
            title="Outage",
            severity=severity,
            externally_visible=externally_visible,
            state="resolved",
            started_at=since,
            resolved_at=until,
        )
        for number, (since, until) in enumerate(periods, start=first_number)
    )


def create_summaries(environment, ages, failures=0):
    DailyCheckSummary.objects.bulk_create(
        DailyCheckSummary(
            organisation=environment.organisation,
            environment=environment,
            date=(NOW - age * DAY).date(),
            requests=100,
            failures=failures,
        )
        for age in ages
    )


def get_history(page):
    page.organisation.time_zone = "UTC"
    (history,) = list_histories(public_page.build_page(page, NOW))
    return history


def test_entries_follow_resolution_and_reopening(client, incident, ian):
    post_update(incident, by=ian, audience="public", text="Links fail.")
    lifecycle.resolve(incident, by=ian)
    assert list_feed_labels(client) == ["Resolved", "Investigating"]
    post_resolution(incident)  # replaces the derived entry
    assert list_feed_labels(client) == ["Resolved", "Investigating"]
    lifecycle.reopen(incident, by=ian, reason="canary")
    assert list_feed_labels(client) == ["Reopened", "Resolved", "Investigating"]
    assert list_banner_phases(client) == ["investigating"]
    assert "canary" not in client.get(PAGE).content.decode()
    lifecycle.resolve(incident, by=ian)
    assert list_feed_labels(client) == ["Resolved", "Reopened", "Resolved", "Investigating"]
    assert list_banner_phases(client) == []


def test_transitions_before_publication_are_not_disclosed(client, incident, ian):
    lifecycle.resolve(incident, by=ian)
    lifecycle.reopen(incident, by=ian, reason="It fails again")
    assert list_feed_labels(client) == []
    post_update(incident, by=ian, audience="public", text="Links fail.")
    assert list_feed_labels(client) == ["Investigating"]


def test_open_incident_is_never_reported_as_resolved(client, incident, ian):
    post_update(incident, by=ian, audience="public", text="Links work.")
    incident.updates.update(phase="resolved")  # as version 0.11.0 could store it
    assert (list_banner_phases(client), list_feed_labels(client)) == (["investigating"], ["Update"])


def test_open_incident_is_not_displaced_by_newer_ones(client, environment):
    now = timezone.now()
    incident = IncidentFactory(environment=environment, externally_visible=True)
    Incident.objects.filter(pk=incident.pk).update(started_at=now - 200 * DAY)
    create_resolved_incidents(environment, *[(now - 2 * HOUR, now - HOUR)] * 70)
    for name in ("", "banner.json", "feed.atom", "feed.rss"):
        assert str(incident.pk) in client.get(f"{PAGE}{name}").content.decode(), name


def test_long_incident_stays_listed_after_resolution(client, environment):
    create_resolved_incidents(environment, (timezone.now() - 200 * DAY, timezone.now()))
    assert list_feed_labels(client) == ["Resolved", "Investigating"]


@pytest.mark.parametrize(
    ("severity", "state", "label"),
    [
        ("P0", "failing", "Major outage"),
        ("P1", "failing", "Disruption"),
        ("P2", "degraded", "Degraded performance"),
    ],
)
def test_headline_names_only_the_affected_component(client, environment, severity, state, label):
    api = create_production_environment(environment.organisation, slug="api")
    Component.objects.create(organisation=environment.organisation, environment=api, name="The API")
    IncidentFactory(environment=environment, severity=severity, externally_visible=True)
    banner = client.get(f"{PAGE}banner.json").json()
    assert (banner["state"], banner["label"]) == (state, f"{label}: The portal")


def test_uptime_counts_only_days_with_data_and_overlapping_outages_once(open_status_page, environment):
    create_summaries(environment, range(1, 11))
    create_summaries(environment, [11], failures=50)
    start = NOW - 3 * DAY
    create_resolved_incidents(environment, (start, start + 4 * HOUR), (start + 2 * HOUR, start + 6 * HOUR))
    create_resolved_incidents(environment, (start + DAY, start + DAY + HOUR), severity="P2")
    history = get_history(open_status_page)
    assert history.uptime_percent == 97.5  # 6 hours of 10 days
    assert history.day_counts == {"no_data": 80, "working": 8, "partial_outage": 1, "degraded": 1}


def test_outage_counts_only_on_monitored_days(open_status_page, environment):
    create_summaries(environment, [2])
    create_summaries(environment, [3], failures=50)
    create_resolved_incidents(environment, (NOW - 50 * DAY, NOW - 50 * DAY + HOUR), (NOW - 4 * DAY, NOW - 3 * DAY))
    history = get_history(open_status_page)
    assert (history.uptime_percent, history.monitored_days, history.day_counts["partial_outage"]) == (75, 2, 3)


def test_outage_today_counts_before_the_checks_are_summarised(open_status_page, environment):
    create_summaries(environment, [1])
    create_resolved_incidents(environment, (NOW - 9 * HOUR, NOW))
    assert get_history(open_status_page).uptime_percent == 75


def test_unpublished_incident_is_neither_shown_nor_counted_as_up(open_status_page, environment):
    create_summaries(environment, [1, 2])
    create_resolved_incidents(environment, (NOW - DAY, NOW - DAY + HOUR), externally_visible=False)
    assert get_history(open_status_page).day_counts == {"no_data": 89, "working": 1}


def test_component_without_checks_has_no_uptime(open_status_page, environment):
    create_resolved_incidents(environment, (NOW - DAY, NOW - DAY + HOUR))
    assert get_history(open_status_page).uptime_percent is None


def test_short_outage_is_not_rounded_up_to_full_uptime(open_status_page, environment):
    create_summaries(environment, range(90))
    create_resolved_incidents(environment, (NOW - DAY, NOW - DAY + timedelta(seconds=30)))
    assert get_history(open_status_page).uptime_percent == 99.99


def test_check_summaries_outlive_probe_rounds(environment):
    for age_days, failures in ((2, 1), (2, 0), (0, 0)):
        create_probe_round(environment, failures=failures, seconds_ago=age_days * DAY.total_seconds())
    summarise_checks()
    ProbeRound.objects.filter(at__lt=timezone.now() - DAY).delete()
    summarise_checks()
    assert list(DailyCheckSummary.objects.order_by("date").values_list("requests", "failures")) == [(8, 1), (4, 0)]


def test_new_error_threshold_does_not_rewrite_past_days(open_status_page, environment):
    create_summaries(environment, [1, 2], failures=5)
    day_counts = get_history(open_status_page).day_counts

    change_environment(environment, by=SYSTEM, monitoring=MonitoringChange(error_threshold_percent=50))

    assert get_history(open_status_page).day_counts == day_counts
    create_probe_round(environment, failures=1, seconds_ago=0)
    summarise_checks()
    assert DailyCheckSummary.objects.latest("date").error_threshold_percent == 50
