"""Deployment frequency, change failure rate and recovery time count each release once."""

from __future__ import annotations

import csv
import io
from datetime import UTC, date, datetime, timedelta

import pytest

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.deployments.models import Deployment, Environment
from apps.detection.models import IncidentDetection
from apps.incidents.models import Incident
from apps.metrics.delivery import build_delivery_metrics
from apps.metrics.selection import Selection
from apps.releases.tracking.live_release import mark_rolled_back
from apps.rollbacks.api.log import get_log_queryset, serialize_log_rows
from apps.rollbacks.models import Rollback
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory

SINCE, UNTIL = date(2026, 5, 1), date(2026, 5, 28)  # four weeks


def may(day, hour=0):
    return datetime(2026, 5, day, hour, tzinfo=UTC)


def deploy(environment, number, deployed_at):
    return DeploymentFactory(
        environment=environment, version=f"v{number}", commit=f"{number:02d}" * 20, deployed_at=deployed_at
    )


def measure(environment, visibility=FULL_VISIBILITY):
    selection = Selection(environment.organisation, visibility, SINCE, UNTIL, service=environment.service.slug)
    (row,) = build_delivery_metrics(selection)
    return row.deployments_per_week, row.change_failure_percent, row.recovery_minutes


@pytest.fixture
def regions(environment, history):
    """Three production environments, each of which received v2 on 5 May and v3 on 10 May."""
    environments = [environment, *(EnvironmentFactory(service=environment.service, name=name) for name in ("eu", "ap"))]
    for region in environments:
        deploy(region, 2, may(5))
        deploy(region, 3, may(10))
    return environments


def roll_back(history, incident, region, took):
    run = history.for_environment(region).rollback(incident, decided=1, took=took)
    previous, target = (region.deployments.get(version=version) for version in ("v3", "v2"))
    Rollback.objects.filter(pk=run.pk).update(previous=previous, target=target)
    mark_rolled_back(previous, target, by=run.reference, for_incident=True)
    Environment.objects.filter(pk=region.pk).update(live=target)


def test_coordinated_rollback_of_three_regions_is_one_failure(regions, history):
    incident = history.incident(may(10, 1), noticed=2, lasted=90)
    for took, region in enumerate(regions, start=5):
        roll_back(history, incident, region, took)
    # Recovery is complete when the last region is: 2 minutes to detect, 1 to decide and 7 to run.
    assert measure(regions[0]) == (0.5, 50, 10)
    assert measure(regions[0], Visibility(environments=frozenset({regions[0].pk}))) == (0.5, 50, 8)


def test_release_that_is_still_live_recovers_when_its_incident_is_resolved(regions, history):
    incident = history.incident(may(10, 1), lasted=None)
    roll_back(history, incident, regions[0], took=5)
    assert measure(regions[0]) == (0.5, 50, None)
    Incident.objects.update(state="resolved", resolved_at=incident.started_at + timedelta(minutes=30))
    assert measure(regions[0]) == (0.5, 50, 30)


@pytest.mark.parametrize("operation", ["restore_data", "turn_off_flags", "ship_build"])
def test_run_without_a_release_switch_is_not_a_failure(regions, history, operation):
    run = history.rollback(history.incident(may(10, 1)), operation=operation)
    previous, target = (regions[0].deployments.get(version=version) for version in ("v3", "v2"))
    Rollback.objects.filter(pk=run.pk).update(previous=previous, target=target)
    assert measure(regions[0]) == (0.5, 0, None)
    assert serialize_log_rows(get_log_queryset(Rollback.objects.all()))[0].method != "Past (succeeded)"

    mark_rolled_back(previous, target, by="someone in Vercel")
    assert measure(regions[0])[1] == 50


def test_recovery_time_is_that_of_the_incident(regions, history):
    incident = history.incident(may(10, 1), noticed=2, lasted=90)
    for region in regions:
        roll_back(history, incident, region, took=5)
    Incident.objects.update(rto_minutes=60)
    assert measure(regions[0]) == (0.5, 50, 90)
    recovered_at = incident.started_at + timedelta(minutes=12)
    incident.affected_environments.create(
        organisation=history.organisation, environment=regions[0], recovered_at=recovered_at
    )
    assert measure(regions[0]) == (0.5, 50, 12)


def test_rollback_to_another_build_of_the_commit_is_a_failure(environment, history):
    for number, day in ((2, 5), (3, 10)):
        digest = f"sha256:{str(number) * 64}"
        DeploymentFactory(
            environment=environment, version=f"v{number}", commit="ab" * 20, image_digest=digest, deployed_at=may(day)
        )
    roll_back(history, history.incident(may(10, 1), noticed=2, lasted=90), environment, took=5)
    assert measure(environment) == (0.5, 50, 8)


def test_rollback_outside_the_portal_fails_only_the_live_release(environment, history):
    target, _, live = (deploy(environment, number, may(number)) for number in (2, 3, 4))
    mark_rolled_back(live, target, by="someone in Vercel")
    Deployment.objects.exclude(rolled_back_by="").update(rolled_back_at=may(4, 2))
    Environment.objects.update(live=target)
    assert measure(environment) == (0.75, 33.3, 120)


def test_cause_of_a_duplicate_fails_until_the_survivor_is_resolved(regions, history):
    survivor = history.incident(may(10, 1), lasted=20)
    duplicate = history.incident(may(10, 1), lasted=5)
    Incident.objects.filter(pk=duplicate.pk).update(
        suspect=regions[0].deployments.get(version="v3"), merged_into=survivor, merged_at=may(11), closed_at=may(11)
    )
    assert measure(regions[0]) == (0.5, 50, 20)


def test_false_positives_are_not_failures(regions, history):
    original, false_positive = (history.incident(may(10, 1), lasted=20) for _ in range(2))
    v2, v3 = (regions[0].deployments.get(version=version) for version in ("v2", "v3"))
    Incident.objects.filter(pk=original.pk).update(suspect=v3)
    Incident.objects.filter(pk=false_positive.pk).update(suspect=v2, detected=True)
    IncidentDetection.objects.create(
        organisation=v2.organisation, incident=false_positive, description="Alert", severity="P1", confirmed=False
    )
    assert measure(regions[0]) == (0.5, 50, 20)


def test_discoveries_redeployments_and_staging_are_not_deployments(environment, history):
    discovered = deploy(environment, 2, may(5))
    Deployment.objects.filter(pk=discovered.pk).update(discovered=True, confirmed=True, already_live_at=may(6))
    deploy(environment, 2, may(7))
    deploy(EnvironmentFactory(service=environment.service, name="staging", kind="staging"), 3, may(8))
    assert measure(environment) == (0, None, None)


def test_service_without_records_has_no_data(environment):
    untracked = EnvironmentFactory(service=ServiceFactory(organisation=environment.organisation))
    assert measure(untracked) == (None, None, None)


def test_page_csv_and_api_agree(regions, browser_for, api_client_for, ian, django_assert_max_num_queries):
    period, slug = {"since": SINCE.isoformat(), "until": UNTIL.isoformat()}, regions[0].service.slug
    with django_assert_max_num_queries(9):
        measure(regions[0])

    (row,) = api_client_for(ian).get("/metrics", **period).json()["delivery"]
    export = browser_for(ian).get("/incident-metrics/", {**period, "format": "csv"}).content.decode()

    assert (row["deployments_per_week"], row["change_failure_percent"], row["recovery_minutes"]) == (0.5, 0, None)
    assert [line["value"] for line in csv.DictReader(io.StringIO(export)) if line["group"] == slug] == ["0.5", "0", ""]
    assert browser_for(ian).get("/incident-metrics/", period).context["delivery_rows"][0].deployments == 2


def test_tracked_days_start_with_the_first_known_deployment_of_any_environment(environment):
    service = ServiceFactory(organisation=environment.organisation, slug="billing")
    eu, us = (EnvironmentFactory(service=service, name=name) for name in ("eu", "us"))
    selection = Selection(service.organisation, FULL_VISIBILITY, SINCE, UNTIL, service=service.slug)
    assert build_delivery_metrics(selection)[0].tracked_days == 0

    deploy(eu, 3, may(19, 12))
    found_later = deploy(eu, 1, may(1) - timedelta(days=30))
    Deployment.objects.filter(pk=found_later.pk).update(discovered=True, created_at=may(25))
    assert build_delivery_metrics(selection)[0].tracked_days == 10

    deploy(us, 2, may(1) - timedelta(days=10))
    assert build_delivery_metrics(selection)[0].tracked_days == 28
