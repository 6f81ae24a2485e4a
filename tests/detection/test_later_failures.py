"""Plans name the release that is failing now, although the incident began with another."""

from datetime import timedelta

import pytest

from apps.detection.alarms.detections import record_detection
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import find_suggestion_finding
from tests.detection.support.automatic_rollback import poll_watch_now
from tests.detection.support.failed_verification import fail
from tests.detection.support.response import respond
from tests.health.support.evidence import deploy
from tests.incidents.factories import create_production_environment

OLD_TITLE = "v0.9 failed verification"


def declare_before_release(environment):
    """Declare an incident, as a monitor does, that began before the live release."""
    incident = record_detection(environment, title=OLD_TITLE, description=f"{OLD_TITLE}. Errors.", severity="P1")
    began_at = environment.live_since - timedelta(minutes=30)
    Incident.objects.filter(pk=incident.pk).update(started_at=began_at, declared_at=began_at)
    incident.refresh_from_db()
    return incident


@pytest.fixture
def incident(db):
    environment = create_production_environment()
    deploy(environment, "v2", ago=60)
    return declare_before_release(environment)


def fail_live_release(incident):
    fail(incident.environment.live)
    record_recoveries()
    respond(incident.environment)
    return Incident.objects.get(pk=incident.pk)


def test_later_release_is_rolled_back_automatically(calm_scenario, watch, pre_approval):
    calm_scenario.environment.refresh_from_db()
    incident = declare_before_release(calm_scenario.environment)
    fail(calm_scenario.bad)
    poll_watch_now(watch)

    run = Rollback.objects.get()
    assert (run.incident, run.state, run.target) == (incident, "queued", calm_scenario.good)
    assert find_suggestion_finding(run.plan.findings)["level"] == "ok"


def test_later_failure_does_not_change_the_title(incident):
    assert fail_live_release(incident).title == OLD_TITLE
