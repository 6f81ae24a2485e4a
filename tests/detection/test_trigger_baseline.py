"""Relative triggers compare the live release with an earlier one, never with the release under test."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.clock import database_now
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.detection.models import Watch
from apps.detection.monitors import watch_polling, watches
from apps.detection.monitors.measurement import read_metric
from apps.detection.monitors.trigger import OFF, get_trigger_key
from apps.detection.monitors.trigger_baseline import MAX_READINGS, MetricHistory, compute_threshold, update_history
from apps.detection.response.loop import respond_to_due_environments
from apps.detection.views.signals_page import summarise_triggers
from apps.playbooks.definition.guidance import Trigger
from rollback_portal.sdk.contract import CheckResult
from tests.deployments.factories import DeploymentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING

pytestmark = pytest.mark.core

RELATIVE_TRIGGER = "triggers: [{text: Payments fail, signal: payment_failure_percent, above_baseline_percent: 100}]\n"
WINDOW = timedelta(minutes=5)


class PaymentsMonitor:
    """A watch on the share of 20 payments that failed."""

    def __init__(self, scenario, simulators):
        self.simulators = simulators
        self.environment = scenario.environment
        self.connection = ConnectionFactory(
            organisation=scenario.organisation, simulators=simulators, provider="stripe"
        )
        EnvironmentConnection.objects.update_or_create(
            organisation=scenario.organisation,
            environment=self.environment,
            role="payments",
            defaults={"connection": self.connection},
        )
        playbook = scenario.publish(ONLY_HOSTING.replace("steps:", f"{RELATIVE_TRIGGER}steps:")).playbook
        self.watch = watches.start(playbook, self.environment, by=scenario.rae, severity="P1")
        (trigger,) = watches.list_triggers(self.watch)
        watches.set_mode(self.watch, by=scenario.rae, key=get_trigger_key(trigger), mode=OFF)

    def release(self, version, live_minutes=10):
        deployment = DeploymentFactory(environment=self.environment, version=version)
        live_since = timezone.now() - timedelta(minutes=live_minutes)
        Environment.objects.filter(pk=self.environment.pk).update(live=deployment, live_since=live_since)
        return deployment

    def poll(self, failing_percent, times=1):
        self.simulators.update_settings("stripe", failing_payments_percent=failing_percent)
        for _ in range(times):
            Watch.objects.filter(pk=self.watch.pk).update(next_check_at=database_now())
            assert watch_polling.poll_watch(self.watch.pk)
            respond_to_due_environments()
        (summary,) = summarise_triggers(Watch.objects.get(pk=self.watch.pk))
        return summary


@pytest.fixture
def monitor(calm_scenario, provider_simulators):
    return PaymentsMonitor(calm_scenario, provider_simulators)


def test_release_under_test_is_not_its_own_baseline(monitor):
    monitor.release("v1")
    first_release = monitor.poll(10, times=3)
    assert first_release.state == "unknown"
    assert "No baseline" in first_release.last_reading.text

    monitor.release("v2")
    assert monitor.poll(20).state == "calm"
    regression = monitor.poll(60, times=6)
    assert regression.state == "met"
    assert "(threshold: 20; baseline: 10 under v1)" in regression.last_reading.text


def test_new_monitor_of_an_established_release_keeps_its_first_readings_as_the_baseline(monitor):
    monitor.release("v1", live_minutes=600)
    assert monitor.poll(10, times=3).state == "calm"

    regression = monitor.poll(60, times=6)

    assert regression.state == "met"
    assert "(threshold: 20; baseline: 10 under v1)" in regression.last_reading.text


def test_established_release_that_failed_is_not_its_own_baseline(monitor):
    release = monitor.release("v1", live_minutes=600)
    Deployment.objects.filter(pk=release.pk).update(verification_state="failed")

    assert monitor.poll(60, times=4).state == "unknown"


@pytest.mark.parametrize(
    "verdict", [{"verification_state": "failed"}, {"good": False}, {"rolled_back_by": "RB-1 because of INC-1"}]
)
def test_failing_release_is_not_a_baseline(monitor, verdict):
    monitor.release("v1")
    monitor.poll(10, times=3)
    failing = monitor.release("v2")
    monitor.poll(60, times=3)
    Deployment.objects.filter(pk=failing.pk).update(**verdict)

    monitor.release("v3")

    assert monitor.poll(60).state == "met"


def test_readings_that_overlap_an_earlier_release_are_not_a_baseline(monitor):
    monitor.release("v1")
    monitor.poll(10, times=3)
    monitor.release("v2", live_minutes=1)
    monitor.poll(60, times=3)

    monitor.release("v3")

    assert "baseline: 10 under v1" in monitor.poll(10).last_reading.text


def test_one_error_does_not_exceed_a_zero_baseline(monitor):
    monitor.release("v1")
    monitor.poll(0, times=3)
    monitor.release("v2")

    assert [monitor.poll(percent).state for percent in (5, 10, 15)] == ["calm", "calm", "met"]


def test_baseline_survives_a_failed_reading(monitor):
    monitor.release("v1")
    monitor.poll(10, times=3)
    monitor.release("v2")
    binding = EnvironmentConnection.objects.filter(environment=monitor.environment, role="payments")
    binding.update(role="billing", connection=ConnectionFactory(organisation=monitor.environment.organisation))
    assert monitor.poll(60).state == "unknown"

    monitor.environment.connections.filter(role="billing").update(role="payments", connection=monitor.connection)

    assert monitor.poll(60).state == "met"


def test_new_monitor_uses_the_baseline_of_the_verification(calm_scenario, provider_simulators):
    environment, organisation = calm_scenario.environment, calm_scenario.organisation
    prometheus = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="prometheus")
    environment.connections.create(organisation=organisation, role="metrics", connection=prometheus)
    now = timezone.now()
    observation = environment.live_periods.get(ended_at=None).observations.create(
        organisation=organisation, created_at=now, started_at=now, ends_at=now + WINDOW, baseline_version="v1"
    )
    for latency_ms, is_baseline in ((100, True), (120, True), (500, True), (900, False), (900, False)):
        observation.samples.create(
            organisation=organisation, source="metrics", is_baseline=is_baseline, measured_at=now, latency_ms=latency_ms
        )
    trigger = Trigger("Slow", "p95_milliseconds", above_baseline_percent=50, use="metrics.latency_p95")
    assert read_metric(environment, trigger).threshold == 180

    observation.samples.filter(is_baseline=True).delete()

    assert read_metric(environment, trigger).threshold is None


def test_history_is_bounded_and_restarts_with_another_source():
    environment = Environment(live_id="current", live_since=timezone.now() - timedelta(hours=2))
    history = MetricHistory("prometheus", "current", (1.0,) * MAX_READINGS)
    result = CheckResult(True, "", value=2.0)

    assert update_history(history, environment, "prometheus", result, WINDOW).values == (*history.values[1:], 2.0)
    assert update_history(history, environment, "datadog", result, WINDOW).values == (2.0,)


@pytest.mark.parametrize(
    ("baseline", "unit", "sample_count", "threshold"),
    [
        (200, "ms", 1000, 400),
        (0.2, "%", 100_000, 0.4),
        (0.2, "%", 50, 5),
        (0, "%", 100_000, 1),
        (0, "%", None, 7),
        (0, "events", 1, 2.5),
        (40, "events", 90, 80),
        (0, "units", None, None),
    ],
)
def test_threshold_has_a_floor_for_error_metrics(baseline, unit, sample_count, threshold):
    assert (
        compute_threshold(baseline, 100, unit=unit, sample_count=sample_count, error_threshold_percent=7) == threshold
    )
