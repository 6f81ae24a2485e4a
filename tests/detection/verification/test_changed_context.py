"""Verdicts after the context has changed: other settings, a discredited baseline, or a recovered environment."""

from unittest import mock

import pytest

from apps.core.clock import frozen_at
from apps.deployments.models import Deployment
from apps.deployments.services import lifecycle
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope_changes import ImpactChange, set_impacts
from apps.releases.targets.eligibility import get_eligibility
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.public_url import get_observation, record_probe_hour
from tests.incidents.factories import IncidentFactory
from tests.timeline.consuming import consuming_events

MISTYPED_ENDPOINT = {"path": "/helth", "header": "x-version"}


def change_environment(team, **settings):
    with mock.patch("django.utils.timezone.now", return_value=team.now):
        lifecycle.change_environment(team.environment, by=team.admin, **settings)


@pytest.mark.parametrize("setting", ["public_url", "version_endpoint"])
def test_mistyped_url_does_not_fail_the_release(team, verified_release, setting):
    record_probe_hour(team)
    release = team.deploy("v2")
    team.run(release, 30)
    mistakes = {"public_url": f"{team.site.url}/shpo", "version_endpoint": MISTYPED_ENDPOINT}

    change_environment(team, **{setting: mistakes[setting]})
    team.site.status = 404

    verdict = team.run(release, 150)
    assert verdict.state == "inconclusive"
    assert "No earlier release is known to have accepted" in verdict.reason


def test_other_settings_keep_the_window_and_the_baseline(team, verified_release):
    release = team.deploy("v2")
    team.run(release, 90)

    change_environment(team, verification_minutes=1)

    assert team.run(release, 1).state == "verified"
    assert get_observation(release).baseline_version == "v1"


def test_good_in_a_registration_does_not_make_a_failed_release_the_baseline(team, verified_release):
    team.site.latency_seconds = 0.15
    slow = team.deploy("v2")
    Deployment.objects.filter(pk=slow.pk).update(good=True)
    assert team.run(slow).state == "failed"

    assert team.run(team.deploy("v3")).state == "failed"


def test_cause_of_an_incident_is_no_baseline(team, verified_release):
    cause = team.deploy("v2")
    assert team.run(cause).state == "verified"
    incident = IncidentFactory(environment=team.environment, started_at=team.now)
    incidents.identify(incident, by=team.admin, suspect=cause)
    release = team.deploy("v3")

    team.poll()

    assert get_observation(release).baseline_version == "v1"


@pytest.mark.parametrize("is_primary", [True, False])
def test_incident_stops_counting_where_the_environment_has_recovered(team, is_primary):
    other = EnvironmentFactory(service=team.environment.service, name="eu")
    incident = IncidentFactory(environment=team.environment if is_primary else other, started_at=team.now)
    set_impacts(incident, [ImpactChange(other), ImpactChange(team.environment)], by=team.admin)
    release = team.deploy("v1")
    assert team.run(release).state == "inconclusive"
    assert get_eligibility(release).status == "no_evidence"

    with frozen_at(team.now), consuming_events():
        set_impacts(incident, [ImpactChange(team.environment, recovered=True)], by=team.admin)

    assert get_eligibility(release).status == "unverified"
    assert team.run(release).state == "verified"
