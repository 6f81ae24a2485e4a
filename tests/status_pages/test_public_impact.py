"""Public impact has its own start and end: a change never rewrites the past, but a correction does."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.detection.alarms.detections import record_detection
from apps.incidents import lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.lifecycle import corrections, merging
from apps.status_pages.status_page import feed, public_page
from apps.status_pages.status_page.uptime import list_histories
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.stage import api_client_for, browser_for

__all__ = ["amy", "api_client_for", "browser_for", "open_status_page"]
DAY, HOUR = timedelta(days=1), timedelta(hours=1)
START = timezone.now().replace(second=0, microsecond=0) - 4 * DAY


@pytest.fixture
def billing(environment):
    """An environment that is not on the status page."""
    return create_production_environment(environment.organisation, slug="billing")


def get_entry(status_page):
    page = public_page.build_page(status_page)
    (entry,) = [*page.ongoing, *page.past]
    return entry


@pytest.mark.parametrize("change", ["signal", "visible", "update", "environment", "merge", "reverse merge"])
def test_change_does_not_backdate_the_outage(client, open_status_page, environment, billing, ian, change):
    typo = IncidentFactory(environment=environment, severity="P3", started_at=START)
    changed_at = timezone.now()
    if change == "signal":
        record_detection(environment, title="Down", description="5xx", severity="P1", externally_visible=True)
    elif change == "visible":
        lifecycle.change_severity(typo, by=ian, severity="P1")
        corrections.correct(typo, by=ian, externally_visible=True)
    elif change == "update":
        lifecycle.change_severity(typo, by=ian, severity="P1")
        post_update(typo, by=ian, audience="public", text="Payments fail.")
    elif change == "environment":
        outage = IncidentFactory(environment=billing, started_at=START, externally_visible=True)
        scope_changes.set_impacts(outage, [ImpactChange(environment)], by=ian)
    else:
        incidents = [typo, IncidentFactory(environment=environment, externally_visible=True)]
        merging.merge(*(incidents if change == "merge" else reversed(incidents)), by=ian)

    (banner_incident,) = client.get(f"{PAGE}banner.json").json()["incidents"]
    assert datetime.fromisoformat(banner_incident["since"]) >= changed_at
    page = public_page.build_page(open_status_page)
    assert min(entry.published_at for entry in feed.list_entries(page)) >= changed_at
    (history,) = list_histories(page)
    assert history.day_counts["no_data"] >= 88  # the test may span midnight


def test_first_public_update_discloses_an_outage_from_its_start(open_status_page, environment, billing, ian):
    incident = IncidentFactory(environment=environment, started_at=START)
    scope.add_environments(incident, [billing], by=ian)
    post_update(incident, by=ian, audience="public", text="Payments fail.")
    assert get_entry(open_status_page).since == START


def test_each_severity_keeps_its_period_until_corrected_after_the_resolution(open_status_page, environment, ian):
    incident = IncidentFactory(environment=environment, severity="P3", started_at=START, externally_visible=True)
    incident = lifecycle.change_severity(incident, by=ian, severity="P0")
    assert get_entry(open_status_page).since == incident.impact_changed_at
    incident = lifecycle.change_severity(incident, by=ian, severity="P2")
    assert [period.impact for period in get_entry(open_status_page).periods] == ["degraded", "major_outage", "degraded"]
    (impact,) = build_status(incident, public=True).impacts
    assert [segment.state for segment in impact.segments] == ["degraded", "major_outage", "degraded"]
    lifecycle.resolve(incident, by=ian)
    lifecycle.change_severity(incident, by=ian, severity="P1")
    assert [period.impact for period in get_entry(open_status_page).periods] == ["partial_outage"]


@pytest.mark.parametrize("change", ["reopen", "affected again", "merge"])
def test_healthy_gap_is_not_an_outage(open_status_page, environment, ian, change):
    incident = IncidentFactory(environment=environment, started_at=START, externally_visible=True)
    changed_at = timezone.now()
    if change == "affected again":
        recovery = ImpactChange(environment, recovered=True, recovered_at=START + HOUR)
        scope_changes.set_impacts(incident, [recovery], by=ian)
        scope_changes.mark_affected_again(incident, environment, by=ian)
    else:
        lifecycle.resolve(incident, by=ian, resolved_at=START + HOUR)
    if change == "reopen":
        lifecycle.reopen(incident, by=ian, reason="It fails again")
    elif change == "merge":
        merging.merge(incident, IncidentFactory(environment=environment), by=ian)
    entry = get_entry(open_status_page)
    first, second = entry.periods
    assert (first.since, first.until) == (START, START + HOUR)
    assert entry.since == second.since >= changed_at


def test_declared_and_moved_environments_are_affected_from_the_start(open_status_page, environment, billing, ian):
    incident = IncidentFactory(
        environment=billing, started_at=START, externally_visible=True, environments=[ImpactChange(environment)]
    )
    assert get_entry(open_status_page).since == START
    lifecycle.change_severity(incident, by=ian, severity="P0")
    scope_changes.remove_environment(incident, environment, by=ian)
    scope_changes.move(incident, environment, by=ian)
    assert [period.since for period in get_entry(open_status_page).periods].count(START) == 1


@pytest.mark.parametrize("field", ["started_at", "impact_started_at"])
def test_corrections_set_the_public_start_and_end(open_status_page, environment, ian, api_client_for, field):
    incident = IncidentFactory(environment=environment, started_at=START)
    api, path = api_client_for(ian), f"/incidents/{incident.pk}"
    api.patch(path, {"externally_visible": True})
    assert api.patch(path, {"impact_started_at": (START - DAY).isoformat()}).status_code == 422
    for _ in range(2):
        assert api.patch(path, {field: (START + DAY).isoformat()}).status_code == 200
    lifecycle.change_severity(incident, by=ian, severity="P0")
    lifecycle.resolve(incident, by=ian, resolved_at=START + DAY + HOUR)
    entry = get_entry(open_status_page)
    assert (entry.started_at, entry.duration_seconds) == (START + DAY, HOUR.total_seconds())


def test_edit_form_backdates_the_current_impact(open_status_page, environment, ian, browser_for):
    incident = IncidentFactory(environment=environment, started_at=START)
    corrections.correct(incident, by=ian, externally_visible=True)
    browser, url = browser_for(ian), reverse("incidents:edit", args=[incident.pk])
    times = dict.fromkeys(["started_at", "impact_started_at"], START.isoformat())
    assert browser.post(url, {"title": incident.title, "externally_visible": "on", **times}).status_code == 302
    assert get_entry(open_status_page).since == START


@pytest.mark.parametrize(("age", "is_disclosed"), [(HOUR, True), (4 * DAY, False)])
def test_first_update_discloses_only_a_recent_p2(open_status_page, environment, ian, age, is_disclosed):
    incident = IncidentFactory(environment=environment, severity="P2", started_at=timezone.now() - age)
    incident = lifecycle.change_severity(incident, by=ian, severity="P1")
    post_update(incident, by=ian, audience="public", text="Payments fail.")
    expected_start = incident.started_at if is_disclosed else incident.impact_changed_at
    assert get_entry(open_status_page).started_at == expected_start


@pytest.mark.parametrize("shift", [HOUR, -HOUR])
def test_correcting_an_internal_start_does_not_backdate_a_merged_outage(open_status_page, environment, ian, shift):
    typo = IncidentFactory(environment=environment, severity="P3", started_at=START)
    outage = IncidentFactory(environment=environment, externally_visible=True)
    survivor = merging.merge(outage, typo, by=ian)
    corrections.correct(survivor, by=ian, started_at=START + shift)
    assert get_entry(open_status_page).started_at == outage.started_at
