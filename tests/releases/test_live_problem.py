"""A fault that the hosting provider reports in the live release is shown, and keeps it from being imported as good."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.exceptions import InvalidInputError
from apps.dashboard.environment_statuses import get_health_status
from apps.dashboard.overview import BAD_RELEASE, Overview
from apps.deployments.models import SOURCE_RUN, Environment
from apps.health.status import get_health
from apps.incidents.impact.environment_status import get_overall_health
from apps.incidents.models import Incident
from apps.providers.registry import get_provider
from apps.releases.api.schemas import LiveRelease
from apps.releases.targets import hosted_releases
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_release import set_live
from apps.releases.tracking.live_sync import apply_host_report, is_report_unchanged
from apps.timeline.models import Event
from rollback_portal.sdk.shared import runner_jobs
from tests.detection.conftest import calm_scenario
from tests.health.states import get_health_state
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["calm_scenario", "scenario"]

PROBLEM = "Service web is unhealthy."


def build_report(monkeypatch: pytest.MonkeyPatch, current: str, problem: str, **data: object) -> HostReport:
    """Return the report of the Compose provider for a runner's response."""
    releases = [{"reference": current, "available": True}] if current else []
    releases += [
        {"reference": "old", "available": True},
        {"reference": "faulty", "available": True, "never_healthy": True},
    ]
    status = {"current": current, "detail": "", "problem": problem, "releases": releases, **data}
    monkeypatch.setattr(runner_jobs, "read_from_runner", lambda *_: status)
    monkeypatch.setattr(runner_jobs, "get_runner", Mock())
    monkeypatch.setattr(runner_jobs.get_runner().get_status(), "name", "web-1")
    live = get_provider("compose").live(Mock(settings={"target": "shop"}))
    deployments = {deployment.reference: deployment for deployment in live.deployments}
    return HostReport("Docker Compose", timezone.now(), deployments, live)


def test_problem_is_shown_until_the_release_recovers(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    client, reference = sign_in(scenario.rae), scenario.bad.reference
    for current, problem in ((reference, PROBLEM), (reference, ""), ("", PROBLEM)):
        environment = apply_host_report(scenario.environment, build_report(monkeypatch, current, problem))
        assert LiveRelease.from_model(environment.live, environment).problem == problem
        for url in (
            reverse("releases:service", args=[environment.service.slug]),
            scenario.incident.get_absolute_url(),
        ):
            assert (PROBLEM in client.get(url).text) is bool(problem)


def test_problem_does_not_carry_over_to_the_next_release(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = apply_host_report(scenario.environment, build_report(monkeypatch, "new", PROBLEM))
    assert (environment.live_problem, environment.live.good) == (PROBLEM, None)
    set_live(environment, scenario.good, since=timezone.now(), source=SOURCE_RUN)
    assert environment.live_problem == ""


def test_restarts_are_stored_without_audit_events(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    reference = scenario.bad.reference
    environment = apply_host_report(scenario.environment, build_report(monkeypatch, reference, ""))
    assert "processes" not in environment.host_report, "a script target reports none"
    event_count, environment.has_open_pin = Event.objects.count(), False

    for restarts in (0, 1, 2):
        worker = {"restarts": restarts, "is_crashing": False}
        report = build_report(monkeypatch, reference, "", processes=[{"name": "worker-1", **worker}])
        assert not is_report_unchanged(environment, report)
        environment = apply_host_report(environment, report)
        environment.has_open_pin = False
        assert environment.host_report["processes"] == ({"worker-1": worker} if restarts else {})
        assert is_report_unchanged(environment, report)
    assert Event.objects.count() == event_count


def test_workers_are_remembered_until_the_host_reports_none(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    reference = scenario.bad.reference
    environment = apply_host_report(scenario.environment, build_report(monkeypatch, reference, ""))
    assert not environment.has_workers, "a script target reports none"

    for workers, has_workers in ((["jobs"], True), (None, True), ([], False)):
        report = build_report(monkeypatch, reference, "", workers=workers)
        environment.has_open_pin = False
        assert is_report_unchanged(environment, report) is (workers is None)
        environment = apply_host_report(environment, report)
        assert environment.has_workers is has_workers


def test_dependencies_are_stored_while_the_runner_reports_them(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    dependencies = [{"name": "db", "problem": "is unhealthy"}, {"name": "cache", "problem": ""}]
    report = build_report(monkeypatch, scenario.bad.reference, "", dependencies=dependencies)
    environment = apply_host_report(scenario.environment, report)
    assert (environment.host_report["dependencies"], environment.live_problem) == (dependencies, "")
    environment = apply_host_report(environment, build_report(monkeypatch, scenario.bad.reference, ""))
    assert "dependencies" not in environment.host_report


def test_crashing_process_is_unhealthy_while_the_report_is_current(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker = {"name": "worker-1", "restarts": 4, "is_crashing": True}
    report = build_report(monkeypatch, scenario.bad.reference, "", processes=[worker])
    environment = apply_host_report(scenario.environment, report)
    assert get_health(environment).text == "worker-1 is crashing"
    assert get_health_state(get_overall_health(Incident.objects.get())) == "broken"
    assert get_health_state(get_health(Environment.objects.defer("host_report").get(pk=environment.pk))) == "broken"
    assert get_health_state(get_health(environment, timezone.now() + timedelta(minutes=3))) == "unmeasured"
    set_live(environment, scenario.good, since=timezone.now(), source=SOURCE_RUN)
    assert get_health_state(get_health(environment)) == "unmeasured"

    report = build_report(monkeypatch, scenario.good.reference, "", processes=[worker | {"is_crashing": False}])
    assert get_health_state(get_health(apply_host_report(environment, report))) == "unmeasured"


def test_faulty_release_is_not_imported_as_good(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    report = build_report(monkeypatch, "new", PROBLEM)
    monkeypatch.setattr(hosted_releases, "fetch_host_report", lambda _, **options: report)
    assert [
        release.reference for release in hosted_releases.list_importable_releases(scenario.environment).releases
    ] == ["old"]
    for reference in ("new", "faulty"):
        with pytest.raises(InvalidInputError, match=f"problem with {reference}"):
            hosted_releases.import_releases(scenario.environment, [reference], by=scenario.rae)


@pytest.mark.parametrize("stuck_reason", ["", "Job migrate has exited with code 1."])
def test_release_that_has_not_started_can_be_rolled_back(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch, stuck_reason: str
) -> None:
    rollout = {"waiting_reason": "Job migrate is running.", "stuck_reason": stuck_reason}
    report = build_report(monkeypatch, scenario.bad.reference, "Service web has not started.", rollout=rollout)
    environment = apply_host_report(scenario.environment, replace(report, deployments={}))
    assert (environment.is_waiting_to_start, environment.stuck_reason) == (True, stuck_reason)

    rollback = scenario.propose()
    scenario.approve(rollback)

    assert scenario.run(rollback).state == "succeeded"
    environment.refresh_from_db()
    assert (environment.live, environment.waiting_since, environment.stuck_reason) == (scenario.good, None, "")


@pytest.mark.parametrize(
    ("flags", "state"),
    [
        ({"is_starting": True, "is_switching": False}, "deploying"),
        ({"is_starting": False, "is_switching": True}, "deploying"),
        ({"is_starting": False, "is_switching": False}, "unhealthy"),
        ({}, "unhealthy"),  # a script target
    ],
)
def test_start_or_switch_is_not_a_fault(calm_scenario, monkeypatch, flags, state):
    report = build_report(monkeypatch, calm_scenario.bad.reference, "Not ready.", **flags)
    environment = apply_host_report(calm_scenario.environment, report)
    health, is_fault = get_health(environment), state == "unhealthy"

    assert get_health_status(environment, health).state == state
    assert health.rules_out_recovery
    assert ("data-live-problem" in sign_in(calm_scenario.rae).get("/services/portal/").text) is is_fault
    rank = Overview(environment.organisation_id, FULL_VISIBILITY).stored_ranks[environment.pk]
    assert (rank == BAD_RELEASE) is is_fault
