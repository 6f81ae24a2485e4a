"""Verdicts that use a metrics or errors connection."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone
from django.utils.html import escape

from apps.core.clock import frozen_at
from apps.deployments.services import lifecycle
from apps.health import metrics
from apps.health.models import VerificationSample
from apps.providers import registry
from rollback_portal.sdk.contract import CheckResult
from tests.detection.support.failed_verification import add_scoped_person
from tests.detection.support.public_url import get_observation
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

NO_DATA = CheckResult(None, "No data.")
HEALTHY = {
    "error_rate": CheckResult(True, "", value=0.1, samples=1000),
    "latency_p95": CheckResult(True, "", value=200),
    "error_events": CheckResult(True, "", value=2),
}


def connect(team, simulators, provider="prometheus", **fields):
    organisation = team.environment.organisation
    connection = ConnectionFactory(organisation=organisation, simulators=simulators, provider=provider, **fields)
    role = registry.get_provider(provider).roles[0]
    lifecycle.change_environment(team.environment, by=team.admin, connections={role: connection})


@pytest.fixture
def readings(team, provider_simulators, monkeypatch):
    """The results of a Sentry connection by check name. The simulators cannot follow the fake clock."""
    results = dict(HEALTHY)
    connect(team, provider_simulators, "sentry")
    monkeypatch.setattr(
        type(registry.get_provider("sentry")), "run_check", lambda _, config, call: results[call.action]
    )
    return results


@pytest.mark.parametrize("provider", ["prometheus", "datadog", "cloudwatch", "sentry"])
def test_adapter_gives_a_sample_with_requests_and_latency(team, provider_simulators, provider):
    connect(team, provider_simulators, provider)
    now = timezone.now()
    (source,) = metrics.load_metric_sources(team.environment)

    sample = metrics.sample_metrics(source, 2, now, not_before=now - timedelta(minutes=15))

    assert (sample.problem, sample.detail) == ("", "")
    assert sample.requests > 0
    assert sample.latency_ms > 0


def test_connection_that_returns_errors_prevents_a_pass(team, provider_simulators):
    connect(team, provider_simulators)
    provider_simulators.inject_fault("status", status=401, slug="prometheus", reads=True, times=100)

    verdict = team.run(team.deploy("v1"))

    assert verdict.state == "inconclusive"
    assert "Metrics connection: 2 of 2 samples were unusable." in verdict.reason


def test_release_is_observed_again_only_once_its_connection_responds(team, provider_simulators):
    connect(team, provider_simulators)
    provider_simulators.inject_fault("status", status=401, slug="prometheus", reads=True, times=100)
    release = team.deploy("v1")
    assert team.run(release, step=60).state == "inconclusive"
    assert team.run(release, 60, step=60).state == "inconclusive"

    provider_simulators.control("faults", method="DELETE")
    assert team.run(release, 1).state == "pending"


def test_provider_error_is_shown_only_with_internal_access(team, provider_simulators):
    connect(team, provider_simulators)
    provider_simulators.inject_fault("status", status=401, slug="prometheus", reads=True, times=100)
    release = team.deploy("v1")
    team.run(release)
    message = VerificationSample.objects.filter(source="metrics").latest("measured_at").detail
    registrant = add_scoped_person(team.environment, ["see", "register_deployments"])
    page_url = f"/services/{release.service.slug}/"

    assert escape(message) in sign_in(team.admin).get(page_url).text
    page = sign_in(registrant).get(page_url).text
    assert "samples were unusable" in page
    assert escape(message) not in page
    response = make_api_client(registrant).get(f"/api/v1/deployments/{release.pk}")
    assert message not in response.json()["verification"]["reason"]


def test_connection_that_is_used_only_for_alarms_does_not_prevent_a_pass(team, provider_simulators):
    settings = {**provider_simulators.account("cloudwatch")["settings"], "dimensions": ""}
    connect(team, provider_simulators, "cloudwatch", settings=settings)

    assert team.run(team.deploy("v1")).state == "verified"


@pytest.mark.parametrize("minutes", [1, 2])
def test_connection_alone_verifies_a_release(team, readings, minutes):
    team.configure(public_url="", verification_minutes=minutes)

    verdict = team.run(team.deploy("v1"))

    assert verdict.state == "verified"
    assert verdict.coverage == "live traffic"


@pytest.mark.core
def test_errors_in_real_traffic_fail_a_release_whose_url_is_healthy(team, readings):
    team.configure(verification_minutes=30)
    readings["error_rate"] = CheckResult(True, "", value=20, samples=1000)

    assert team.run(team.deploy("v1"), 480, step=60).state == "failed"


@pytest.mark.parametrize(("check", "value"), [("latency_p95", 900), ("error_events", 100)])
def test_metric_is_compared_with_the_samples_of_the_previous_release(team, readings, check, value):
    team.configure(public_url="", verification_minutes=10)
    assert team.run(team.deploy("v1"), 660, step=60).state == "verified"
    readings[check] = CheckResult(True, "", value=value)

    verdict = team.run(team.deploy("v2"), 660, step=60)

    assert verdict.state == "failed"
    assert "with v1" in verdict.reason


@pytest.mark.parametrize(("gap_minutes", "state"), [(0, "failed"), (60, "inconclusive")])
def test_moderate_slowdown_fails_only_against_a_recent_baseline(team, readings, gap_minutes, state):
    team.configure(public_url="", verification_minutes=10)
    team.run(team.deploy("v1"), 660, step=60)
    team.now += timedelta(minutes=gap_minutes)
    readings["latency_p95"] = CheckResult(True, "", value=330)

    assert team.run(team.deploy("v2"), 660, step=60).state == state


@pytest.mark.parametrize(("has_url", "state"), [(False, "inconclusive"), (True, "verified")])
def test_connection_without_traffic_is_no_evidence(team, readings, has_url, state):
    team.configure(public_url=team.site.url if has_url else "")
    readings.update(error_rate=NO_DATA, latency_p95=NO_DATA, error_events=CheckResult(True, "", value=0))

    assert team.run(team.deploy("v1")).state == state


@pytest.mark.core
def test_value_that_reaches_back_before_the_window_is_not_used(team, readings):
    team.configure(public_url="")
    readings.update({name: replace(result, window_seconds=3600) for name, result in HEALTHY.items()})

    assert team.run(team.deploy("v1"), 1500, step=120).state == "inconclusive"


def test_traffic_that_stops_with_the_release_fails_it_although_the_url_is_healthy(team, readings):
    release = team.deploy("v1")
    team.run(release, 10, step=5)  # reads the traffic before the window
    readings.update(error_rate=CheckResult(None, "", requests=0), latency_p95=NO_DATA)

    verdict = team.run(release)

    assert verdict.state == "failed"
    assert "Traffic stopped with the release: 0 requests a minute" in verdict.reason


def test_verdict_waits_for_a_source_that_lags(team, readings, monkeypatch):
    def run_check(provider, config, call):
        return replace(readings[call.action], as_of=team.now - timedelta(seconds=60), delay_seconds=60)

    monkeypatch.setattr(type(registry.get_provider("sentry")), "run_check", run_check)
    release = team.deploy("v1")
    assert team.run(release, 150).reason == "Waiting for the last metrics."
    readings["error_rate"] = CheckResult(True, "", value=30, samples=1000)

    assert team.run(release, 60).state == "failed"


def test_sampled_source_is_judged_by_the_requests_that_it_observed(team, readings):
    readings["error_rate"] = CheckResult(True, "", value=100 / 52, samples=52, requests=520, failures=10)
    (source,) = metrics.load_metric_sources(team.environment)

    sample = metrics.sample_metrics(source, 1, team.now)

    assert (sample.requests, sample.failures, sample.requests_per_minute) == (52, 1, 520)


@pytest.mark.parametrize(("percent", "state"), [(0.1, "verified"), (30, "inconclusive")])
def test_plugin_that_states_no_number_of_requests_can_prevent_a_pass(team, readings, percent, state):
    readings["error_rate"] = CheckResult(True, "", value=percent)

    assert team.run(team.deploy("v1"), 170).state == state


def test_source_that_lost_data_prevents_a_pass(team, readings):
    readings["error_events"] = CheckResult(None, "", value=0, incomplete_reason="50,000 events were dropped.")

    verdict = team.run(team.deploy("v1"))

    assert verdict.state == "inconclusive"
    assert "It lost data" in verdict.reason


def test_requests_for_the_version_endpoint_are_not_live_traffic(team, readings):
    team.configure(version_endpoint={"path": "/version", "header": "x-version"}, probe_settings={"paths": ["/orders"]})
    readings["error_rate"] = CheckResult(True, "", value=0, samples=96)  # 12 rounds of 2 requests, every 15 seconds

    assert team.run(team.deploy("v1"), 150).coverage == "1 path; no API and no sign-in"


def test_switch_to_the_next_release_while_metrics_are_awaited_is_no_evidence(team, readings):
    release = team.deploy("v1")
    team.run(release, 120)
    get_observation(release).samples.filter(source="errors").delete()
    readings["error_rate"] = replace(HEALTHY["error_rate"], as_of=team.now - timedelta(seconds=30), delay_seconds=300)
    team.run(release, 15)
    team.site.status = 502
    assert team.run(release, 15).state == "pending"
    team.deploy("v2")

    team.run(release, 1)

    assert (release.verification_state, release.adverse_evidence_at) == ("inconclusive", None)
    assert "Public URL: 0 of " in release.verification_reason


def test_removed_hosting_connection_does_not_prevent_later_passes(team, provider_simulators):
    with frozen_at(team.now):
        connect(team, provider_simulators, "vercel")
        team.configure(host_report={"at": team.now.isoformat(), "processes": {}, "live_problem": "It stopped."})
        lifecycle.change_environment(team.environment, by=team.admin, connections={"hosting": None})

    assert team.run(team.deploy("v1")).state == "verified"
