"""Response bodies of the signals API."""

from __future__ import annotations

import pytest
from django.utils import timezone

from apps.detection.models import IncidentDetection, Watch
from apps.detection.monitors.trigger import TriggerState
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.support.clients import make_api_client

JSON = "application/json"


@pytest.fixture
def api(calm_scenario):
    return make_api_client(PersonFactory(organisation=calm_scenario.organisation, roles=["incident-commander"]))


def test_monitor_trigger_shows_mode_and_latest_reading(api, calm_scenario):
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK).playbook
    body = {"service": "portal", "environment": "production", "playbook": playbook.slug}
    monitor = api.post("/api/v1/monitors", body, content_type=JSON).json()
    key = monitor["triggers"][0]["key"]
    now = timezone.now()
    reading = TriggerState("12.5% of requests fail.", now, value=12.5, breach_started_at=now)
    Watch.objects.update(trigger_states={key: reading.as_json()}, checked_at=now)

    response = api.put(f"/api/v1/monitors/{monitor['id']}/triggers/{key}", {"mode": "suggest"}, content_type=JSON)

    trigger = response.json()["triggers"][0]
    assert trigger["mode"] == "suggest"
    assert trigger["state"] == "high"
    assert trigger["value"] == 12.5


def test_classified_alert_is_listed_with_its_verdict(api, calm_scenario):
    incident = calm_scenario.incident
    IncidentDetection.objects.create(
        organisation=incident.organisation, incident=incident, description="High error rate", severity="P1"
    )
    path = f"/api/v1/incidents/{incident.pk}/alert-classification"
    alert = api.post(path, {"true_positive": False}, content_type=JSON).json()
    assert alert["true_positive"] is False
    assert api.get("/api/v1/alerts").json()["items"] == [alert]
