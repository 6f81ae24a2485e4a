"""When synthetic checks run: only around releases and incidents, and after their settings change."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.checks import probe, probe_interval
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.models import ProbeRound, ReleaseObservation
from apps.health.status import get_health
from apps.portal.monitoring import metrics
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.support.clients import sign_in

HOUR = timedelta(hours=1)


@pytest.fixture
def paused(shop):
    """An environment without continuous checks, whose release went live hours ago."""
    create_live_deployment(shop, "v1", minutes_ago=300)
    Environment.objects.update(live_since=timezone.now() - 5 * HOUR)
    ReleaseObservation.objects.all().delete()
    return change_environment(shop, by=SYSTEM, monitoring=MonitoringChange(is_continuous=False))


def is_claimed(environment, after=HOUR):
    return probe.claim_due_environments(timezone.now() + after, limit=10) == [environment]


def create_old_rounds(environment, gap):
    for number in range(3):
        at = timezone.now() - HOUR - number * gap
        ProbeRound.objects.create(
            organisation_id=environment.organisation_id, environment=environment, at=at, requests=1, failures=0
        )


def test_checks_run_during_a_rollout_and_just_after_a_release(paused):
    assert not is_claimed(paused, after=timedelta())
    Environment.objects.update(desired=paused.live)
    assert is_claimed(paused, after=timedelta(minutes=1))
    Environment.objects.update(desired=None, live_since=timezone.now())
    assert is_claimed(paused, after=timedelta(minutes=2))
    assert not is_claimed(paused)


def test_checks_run_during_and_shortly_after_verification(paused):
    ReleaseObservation.objects.create(
        organisation_id=paused.organisation_id, live_period=paused.live_periods.get(), created_at=timezone.now()
    )
    assert is_claimed(paused)
    ReleaseObservation.objects.update(state="verified", finished_at=timezone.now() + HOUR)
    assert is_claimed(paused, after=HOUR + timedelta(minutes=10))
    assert not is_claimed(paused, after=2 * HOUR)


def test_checks_run_while_an_incident_is_open(paused):
    incident = IncidentFactory(environment=paused)
    assert is_claimed(paused)
    type(incident).objects.update(state="resolved", resolved_at=timezone.now())
    assert not is_claimed(paused, after=2 * HOUR)


def test_paused_checks_are_neither_late_nor_unhealthy(paused):
    create_old_rounds(paused, gap=timedelta(seconds=10))
    is_claimed(paused, after=-HOUR)  # creates the probe

    assert get_health(paused).is_paused
    assert probe_interval.measure_intervals() == {}
    gauges = {gauge.name: gauge.samples[0].value for gauge in metrics._collect_probe_gauges(timezone.now())}
    assert (gauges["portal_probe_late_seconds"], gauges["portal_probe_slow_environments"]) == (0, 0)
    admin = PersonFactory(organisation=paused.organisation, roles=["admin"])
    assert "Checks paused" in sign_in(admin).get("/").text


def test_shorter_interval_applies_at_once_and_is_not_reported_as_late(shop):
    change_environment(shop, by=SYSTEM, monitoring=MonitoringChange(interval_seconds=3600))
    create_old_rounds(shop, gap=HOUR)
    assert is_claimed(shop, after=timedelta())
    assert not is_claimed(shop, after=timedelta(seconds=1))

    change_environment(shop, by=SYSTEM, monitoring=MonitoringChange(interval_seconds=10))

    assert is_claimed(shop, after=timedelta(seconds=2))
    assert not is_claimed(shop, after=timedelta(seconds=3))
    assert probe_interval.measure_intervals() == {}
