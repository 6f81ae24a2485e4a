"""Measured health drives the home page, the suggested next step and the check on resolving."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.dashboard.situation import Situation
from apps.health.samples.readings import get_readings
from apps.health.status import get_health
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.rollbacks.advice import StatePanel
from apps.timeline.models import Event
from tests.incidents.factories import IncidentFactory, create_live_deployment, record_probe_round

LIMIT_EXCEEDED_MESSAGE = "25% error rate (5 of 20 requests in 1 min, threshold 1%)"


def load_panel(incident: Incident, person: Any) -> StatePanel:
    return Situation(Incident.objects.with_related().get(pk=incident.pk), person).panel


def create_recovered_incident(environment: Any) -> Incident:
    """Return an incident whose rollback is done."""
    create_live_deployment(environment, "v2.30.4", 600, good=True)
    create_live_deployment(environment, "v2.31.0", 14)
    incident = IncidentFactory(environment=environment)
    lifecycle.start_recovery(incident)
    return lifecycle.start_monitoring(incident)


@pytest.mark.parametrize(
    ("failures", "expected_text"),
    [(None, ">Unknown<"), (0, ">Healthy<"), (5, LIMIT_EXCEEDED_MESSAGE)],
)
def test_home_page_shows_measured_health(
    browser_for: Any, ian: Any, environment: Any, failures: int | None, expected_text: str
) -> None:
    if failures is not None:
        record_probe_round(environment, failures)
    html = " ".join(browser_for(ian).get("/").text.split())
    assert expected_text in html
    assert (">Healthy<" in html) is (failures == 0)


@pytest.mark.parametrize("failures", [None, 0, 5])
def test_synthetic_error_rate_equals_chart_reading(environment: Any, failures: int | None) -> None:
    if failures is not None:
        record_probe_round(environment, failures)
    assert get_health(environment).synthetic_error_percent == get_readings(environment).error_percent
    assert get_health(environment, timezone.now() + timedelta(hours=1)).synthetic_error_percent is None


def test_resolving_with_exceeded_limit_requires_confirmation(browser_for: Any, ian: Any, environment: Any) -> None:
    incident = IncidentFactory(environment=environment)
    record_probe_round(environment, 5)
    browser, url = browser_for(ian), reverse("incidents:resolve", args=[incident.pk])
    confirmation_page = browser.post(url, {"note": "restarted"})
    assert confirmation_page.status_code == 409
    assert LIMIT_EXCEEDED_MESSAGE in confirmation_page.text
    incident.refresh_from_db()
    assert incident.resolved_at is None
    browser.post(url, {"note": "restarted", "anyway": "yes"})
    incident.refresh_from_db()
    assert incident.resolved_at
    assert Event.objects.get(kind="incident.resolved_anyway").details["broken"] == LIMIT_EXCEEDED_MESSAGE


def test_api_resolve_with_exceeded_limit_returns_409_until_confirmed(
    api_client_for: Any, ian: Any, environment: Any
) -> None:
    incident = IncidentFactory(environment=environment)
    record_probe_round(environment, 5)
    response = api_client_for(ian).post(f"/incidents/{incident.pk}/resolution")
    problem = response.json()
    assert (response.status_code, problem["code"], problem["broken"], problem["confirm"]) == (
        409,
        "limit_broken",
        LIMIT_EXCEEDED_MESSAGE,
        "anyway",
    )
    assert api_client_for(ian).post(f"/incidents/{incident.pk}/resolution", {"anyway": True}).status_code == 201


def test_monitored_incident_reports_failing_service(ian: Any, environment: Any) -> None:
    incident = create_recovered_incident(environment)
    assert load_panel(incident, ian).tone == "neutral"
    record_probe_round(environment, 5)
    assert load_panel(incident, ian).report.observed


def test_resolved_incident_lists_the_failure_that_outlasted_it(ian: Any, environment: Any) -> None:
    incident = create_recovered_incident(environment)
    record_probe_round(environment, 5)
    panel = load_panel(lifecycle.resolve(incident, by=ian, anyway=True), ian)
    assert (panel.tone, len(panel.report.observed)) == ("failing", 1)


def test_resolved_incident_points_to_a_later_failure_without_listing_it(ian: Any, environment: Any) -> None:
    incident = lifecycle.resolve(create_recovered_incident(environment), by=ian)
    assert load_panel(incident, ian).tone == "resolved"
    record_probe_round(environment, 5)
    panel = load_panel(incident, ian)
    assert (panel.tone, len(panel.report.observed), panel.decision.primary) == ("failing", 0, None)


def test_commander_is_reminded_until_stakeholders_are_updated(browser_for: Any, ian: Any, environment: Any) -> None:
    incident = IncidentFactory(environment=environment)
    assert "No stakeholder update yet" in browser_for(ian).get("/").content.decode()
    update_fields = {"audience": "stakeholder", "phase": "investigating", "text": "Links fail."}
    incident.updates.create(organisation_id=incident.organisation_id, author=ian, **update_fields)
    assert "No stakeholder update yet" not in browser_for(ian).get("/").content.decode()
