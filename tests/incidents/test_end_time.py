"""Entering and correcting an incident's end time."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.incidents import lifecycle
from apps.incidents.lifecycle import corrections
from apps.incidents.models import Incident
from tests.incidents.factories import IncidentFactory, record_probe_round

DURATION = timedelta(minutes=25)


@pytest.fixture
def started_at():
    return (timezone.now() - timedelta(days=20)).replace(second=0, microsecond=0)


@pytest.fixture
def incident(environment, started_at):
    return IncidentFactory(environment=environment, started_at=started_at)


def test_end_time_is_set_when_resolving_and_corrected_afterwards(incident, started_at, ian, api_client_for):
    api, path, ended_at = api_client_for(ian), f"/incidents/{incident.pk}", started_at + DURATION
    assert api.patch(path, {"resolved_at": ended_at.isoformat()}).status_code == 409  # still open
    resolved = api.post(f"{path}/resolution", {"resolved_at": ended_at.isoformat()}).json()
    assert datetime.fromisoformat(resolved["resolved_at"]) == ended_at
    as_written = f"{ended_at + timedelta(hours=11):%d %B %Y %H:%M} AEST"
    corrected = api.patch(path, {"resolved_at": as_written}).json()
    assert datetime.fromisoformat(corrected["resolved_at"]) == ended_at + timedelta(hours=1)
    correction = incident.events.filter(kind="incident.corrected").order_by("id").last()
    assert f"end time from {ended_at:%Y-%m-%d %H:%M} UTC" in correction.details["changes"]


def test_invalid_times_are_rejected(incident, started_at, ian, api_client_for):
    api, path = api_client_for(ian), f"/incidents/{incident.pk}"
    invalid_times = [(started_at - DURATION).isoformat(), (timezone.now() + DURATION).isoformat(), "2026-08-18 14:02"]
    for invalid in invalid_times:
        assert api.post(f"{path}/resolution", {"resolved_at": invalid}).status_code == 422
    lifecycle.resolve(incident, by=ian, resolved_at=started_at + DURATION)
    for invalid in [*invalid_times, None]:
        assert api.patch(path, {"resolved_at": invalid}).status_code == 422
    assert api.patch(path, {"started_at": (started_at + 2 * DURATION).isoformat()}).json()["field"] == "started_at"
    incident.refresh_from_db()
    assert (incident.started_at, incident.resolved_at) == (started_at, started_at + DURATION)


def test_past_incident_needs_start_time(environment, started_at, ian, api_client_for):
    body = {"title": "Earlier", "severity": "P1", "service": "portal", "environment": "production"}
    body["resolved_at"] = (started_at + DURATION).isoformat()
    assert api_client_for(ian).post("/incidents", body).json()["field"] == "started_at"
    created = api_client_for(ian).post("/incidents", {**body, "started_at": started_at.isoformat()})
    assert (created.status_code, created.json()["state"]) == (201, "resolved")


def test_resolve_form_keeps_input_through_errors_and_confirmation(incident, started_at, ian, browser_for):
    browser, path = browser_for(ian), reverse("incidents:resolve", args=[incident.pk])
    rejected = browser.post(path, {"note": "Restarted", "resolved_at": "2001-01-01T00:00"})
    assert (rejected.status_code, list(rejected.context["form"].errors)) == (422, ["resolved_at"])
    assert "Restarted" in rejected.content.decode()
    record_probe_round(incident.environment, failures=20)
    fields = {"note": "Restarted", "resolved_at": f"{started_at + DURATION:%Y-%m-%d %H:%M} UTC"}
    assert fields["resolved_at"] in browser.post(path, fields).content.decode()
    assert browser.post(path, {**fields, "anyway": "yes"}).status_code == 302
    assert Incident.objects.get().resolved_at == started_at + DURATION


def test_end_time_may_precede_a_mistaken_reopening(incident, started_at, ian):
    lifecycle.resolve(incident, by=ian)
    lifecycle.reopen(incident, by=ian, reason="By mistake")
    lifecycle.resolve(incident, by=ian)
    assert corrections.correct(incident, by=ian, resolved_at=started_at + DURATION).resolved_at == started_at + DURATION
