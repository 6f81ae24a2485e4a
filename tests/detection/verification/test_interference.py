"""What else happens during a window: replacements, rollouts, maintenance, incidents and changed settings."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope, scope_changes
from apps.incidents.models import Incident
from apps.portal.database.clock_jumps import restart_measurements
from apps.releases.marking import mark_unfit
from apps.releases.verification import interference
from apps.status_pages.models import Component, Maintenance
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.timeline.consuming import consuming_events


def declare_incident(team):
    return IncidentFactory(environment=team.environment, started_at=team.now)


def resolve(team, incident):
    incidents.resolve(incident, by=team.admin, anyway=True, resolved_at=team.now)


def test_release_that_is_replaced_early_is_inconclusive(team):
    unobserved = team.deploy("v1")
    observed = team.deploy("v2")
    team.run(observed, 100)
    request_count = team.site.request_count
    team.site.status = 500
    team.deploy("v3")

    verdict = team.run(observed)

    assert verdict.state == "inconclusive"
    assert f"0 of {request_count} requests failed" in verdict.reason
    assert team.run(unobserved, 0).state == "inconclusive"


def test_window_starts_when_the_rollout_is_complete(team):
    release = team.deploy("v1")
    team.configure(desired=release)
    assert (team.run(release, 300, step=60).state, team.site.request_count) == ("pending", 0)

    team.configure(desired=None)

    assert team.run(release, 120).state == "pending"
    assert team.run(release, 1).state == "verified"


def test_rollout_that_never_ends_is_not_awaited_for_ever(team):
    release = team.deploy("v1")
    team.configure(desired=release)
    team.poll()
    team.now += timedelta(days=3)

    assert team.run(release, 1).state == "inconclusive"


@pytest.mark.parametrize(
    ("report", "is_blocked"),
    [
        ({"shares": {"a": 90, "b": 10}}, True),
        ({"addresses": {"www": "a", "app": "b"}}, True),
        ({"shares": {"a": 100, "b": 0}}, False),
    ],
)
def test_traffic_split_blocks_the_window(scenario, report, is_blocked):
    scenario.environment.host_report = report

    assert bool(interference.find_blocker(scenario.environment, timezone.now())) is is_blocked


def test_rollback_blocks_the_window_only_while_it_runs(scenario):
    rollback = scenario.propose()
    assert interference.find_blocker(scenario.environment, timezone.now()) == ""
    scenario.approve(rollback)
    scenario.run(rollback, until=lambda run: run.state == "running")
    assert interference.find_blocker(scenario.environment, timezone.now()) == "the rollback"
    scenario.run(rollback)
    assert interference.find_blocker(Environment.objects.get(pk=scenario.environment.pk), timezone.now()) == ""


def test_maintenance_restarts_the_window_and_its_errors_do_not_count(team):
    organisation = team.environment.organisation
    release = team.deploy("v1")
    team.run(release, 60)
    maintenance = Maintenance.objects.create(
        organisation=organisation, title="Upgrade", starts_at=team.now, ends_at=team.now + timedelta(minutes=5)
    )
    component = Component.objects.create(organisation=organisation, environment=team.environment, name="Shop")
    maintenance.components.create(organisation=organisation, component=component)
    team.site.status = 503
    assert team.run(release, 300, step=60).state == "pending"
    team.site.status = 200

    assert team.run(release).state == "verified"


def test_incident_prevents_a_pass_until_it_is_resolved(team):
    release = team.deploy("v1")
    incident = declare_incident(team)
    verdict = team.run(release)
    assert verdict.state == "inconclusive"
    assert verdict.reason.startswith("An incident was open")
    assert incident.reference not in verdict.reason

    with consuming_events():
        resolve(team, incident)

    assert team.run(release).state == "verified"


@pytest.mark.parametrize("is_moved", [True, False])
def test_release_is_observed_again_when_its_environment_leaves_the_incident(team, is_moved):
    release = team.deploy("v1")
    other = EnvironmentFactory(service=team.environment.service, name="eu")
    incident = IncidentFactory(environment=team.environment if is_moved else other, started_at=team.now)
    scope.add_environments(incident, [team.environment], by=team.admin)
    assert team.run(release).state == "inconclusive"

    with consuming_events():
        if is_moved:
            scope_changes.move(incident, other, by=team.admin)
        else:
            scope_changes.remove_environment(incident, team.environment, by=team.admin)

    assert team.run(release).state == "verified"


@pytest.mark.parametrize("seconds_before_resolution", [30, 130])
def test_release_that_an_incident_suspects_is_not_observed_again(team, seconds_before_resolution):
    release = team.deploy("v1")
    incident = declare_incident(team)
    Incident.objects.update(suspect=release)
    team.run(release, seconds_before_resolution)

    with consuming_events():
        resolve(team, incident)

    assert team.run(release).state == "inconclusive"
    assert team.list_events(release) == ["release.left_unverified"]


def test_incident_that_ends_during_the_window_restarts_it(team):
    release = team.deploy("v1")
    incident = declare_incident(team)
    team.run(release, 60)
    resolve(team, incident)

    assert team.run(release, 120).state == "pending"
    assert team.run(release, 1).state == "verified"


def test_release_is_not_blamed_for_an_outage_that_began_before_it(team, verified_release):
    team.site.status = 500
    declare_incident(team)

    assert team.run(team.deploy("v2")).state == "inconclusive"


def test_fixes_for_a_failed_release_get_verdicts_while_its_incident_is_open(team):
    team.site.status = 500
    broken = team.deploy("v1")
    Incident.objects.filter(pk=declare_incident(team).pk).update(declared_at=team.now)
    assert team.run(broken).state == "failed"
    assert team.run(team.deploy("v2")).state == "failed"
    team.site.status = 200
    assert team.run(team.deploy("v3")).state == "verified"
    assert team.run(team.deploy("v4")).state == "verified"


@pytest.mark.core
def test_rollback_target_is_not_blamed_when_the_outage_continues(team):
    target = team.deploy("v1")
    team.site.status = 500
    broken = team.deploy("v2")
    declare_incident(team)
    assert team.run(broken).state == "failed"

    team.put_live_again(target)

    assert team.run(target).state == "inconclusive"


def test_fault_that_the_host_reports_prevents_a_pass(team):
    release = team.deploy("v1")
    team.configure(host_report={"at": timezone.now().isoformat(), "live_problem": "The worker container stopped."})

    verdict = team.run(release)

    assert verdict.state == "inconclusive"
    assert "The worker container stopped." in verdict.reason


def test_archiving_ends_the_observation(team):
    release = team.deploy("v1")
    team.poll()
    team.configure(archived_at=timezone.now())

    assert (team.run(release).state, team.site.request_count) == ("inconclusive", 0)


def test_changed_window_length_applies_to_the_running_observation(team):
    release = team.deploy("v1")
    team.run(release, 60)
    team.configure(verification_minutes=30)
    assert team.run(release, 120).state == "pending"

    team.configure(verification_minutes=1)

    assert team.run(release, 1).state == "verified"


@pytest.mark.parametrize(("minutes", "elapsed_seconds"), [(30, 15), (30, 75), (1440, 240)])
def test_much_shorter_window_starts_again_if_it_has_too_few_samples(team, minutes, elapsed_seconds):
    team.configure(verification_minutes=minutes)
    release = team.deploy("v1")
    team.run(release, elapsed_seconds)

    team.configure(verification_minutes=1)

    assert team.run(release, 150, step=10).state == "verified"
    assert team.list_events(release) == ["release.verified"]


def test_changed_url_restarts_the_window(team):
    release = team.deploy("v1")
    team.run(release, 105)
    team.configure(public_url=f"{team.site.url}/shop")

    assert team.run(release, 120).state == "pending"
    assert team.run(release, 1).state == "verified"


def test_observation_restarts_after_the_clock_jumps_back(team):
    release = team.deploy("v1")
    team.run(release, 60)
    team.now -= timedelta(hours=1)
    restart_measurements(team.now)

    assert team.run(release).state == "verified"


def test_verified_release_that_goes_live_again_is_compared_with_its_own_pass(team, verified_release):
    team.deploy("v2")
    team.site.latency_seconds = 1

    team.put_live_again(verified_release)

    assert "(5 ms with its earlier attempt)" in team.run(verified_release).reason
    assert team.list_events(verified_release) == ["release.verified", "release.verification_failed"]


def test_verified_release_is_observed_again_after_a_rollback_for_an_incident(team, verified_release):
    team.deploy("v2")
    Deployment.objects.filter(pk=verified_release.pk).update(rolled_back_by="RB-1", rolled_back_for_incident=True)
    team.site.status = 500

    team.put_live_again(verified_release)

    assert team.run(verified_release).state == "failed"


def test_only_a_pass_overrides_a_failure_and_it_leaves_the_marks(team):
    team.site.status = 500
    release = team.deploy("v1")
    assert team.run(release).state == "failed"
    mark_unfit(release, by=team.admin, reason="Broken")
    team.site.status = 200
    team.deploy("v2")
    team.put_live_again(release)
    assert team.run(release, 30).state == "pending"
    team.deploy("v3")
    assert team.run(release, 30).state == "failed"

    team.put_live_again(release)
    Deployment.objects.filter(pk=release.pk).update(rolled_back_by="RB-1")

    assert team.run(release).state == "verified"
    assert (release.good, release.rolled_back_by) == (False, "RB-1")


def test_release_that_returns_between_two_checks_stays_pending(team):
    release = team.deploy("v1")
    team.run(release, 30)
    team.deploy("v2")
    team.put_live_again(release)

    assert team.run(release, 1).state == "pending"
    assert team.run(release).state == "verified"


def test_configuration_change_is_compared_with_the_earlier_configuration(team, verified_release):
    changed = team.deploy("v1-changed")
    verified_release.refresh_from_db()
    type(changed).objects.filter(pk=changed.pk).update(release=verified_release.release, is_configuration_change=True)
    team.site.latency_seconds = 1

    assert "(5 ms with the earlier configuration)" in team.run(changed).reason
