"""Releases are verified under an open incident once its measured failure has ended, unless checks cannot tell."""

from datetime import timedelta

import pytest
from django.db.models import F

from apps.core.clock import frozen_at
from apps.deployments.models import Deployment, Environment
from apps.health.models import ReleaseObservation
from apps.incidents import events, lifecycle
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import add_environments
from apps.incidents.impact.recovery import record_health
from apps.incidents.models import Incident
from apps.releases.targets import TargetStatus, get_eligibility
from apps.releases.verification import contradictions
from apps.rollbacks.planning.target_choice import TargetPolicy, choose_target
from apps.timeline.audit_log import SYSTEM, record_event
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.public_url import record_probe_hour
from tests.incidents.factories import IncidentFactory, create_production_environment, create_responder_for
from tests.incidents.support.recoveries import get_row, store_breach
from tests.support.clients import sign_in
from tests.timeline.consuming import consuming_events


def declare_incident(team, **fields):
    incident = IncidentFactory(environment=team.environment, started_at=team.now, **fields)
    Incident.objects.filter(pk=incident.pk).update(declared_at=F("started_at"))
    incident.refresh_from_db()
    return incident


def start_failure(team, incident):
    store_breach(incident, team.now)


def end_failure(team, incident):
    store_breach(incident, get_row(incident).affected_since, team.now)
    with consuming_events(), frozen_at(team.now):
        record_event(events.RECOVERED, team.environment, by=SYSTEM, incident=incident, environment="production")


@pytest.fixture
def incident(team, verified_release):
    """The checks are measuring its failure."""
    incident = declare_incident(team)
    start_failure(team, incident)
    team.now += timedelta(seconds=30)
    return incident


def test_releases_pass_after_the_measured_recovery(team, incident):
    end_failure(team, incident)

    assert team.run(team.deploy("v2")).state == "verified"
    assert team.run(team.deploy("v3")).state == "verified"


@pytest.mark.parametrize("policy", [TargetPolicy.AUTOMATIC, TargetPolicy.REVIEWED])
def test_release_verified_during_the_incident_is_the_target_of_its_next_failure(team, incident, policy):
    end_failure(team, incident)
    healthy = team.deploy("v2")
    team.run(healthy)
    team.site.status = 500
    team.run(team.deploy("v3"))
    with frozen_at(team.now):
        incident = record_health(incident)

    failure = get_present_failure(incident)
    assert choose_target(Environment.objects.get(pk=team.environment.pk), failure, policy).deployment == healthy


def test_releases_pass_after_a_rollback_that_was_too_quick_for_a_stored_breach(team, verified_release):
    team.site.status = 500
    assert team.run(team.deploy("v2")).state == "failed"
    declare_incident(team)
    team.site.status = 200
    team.now += timedelta(seconds=1)
    team.put_live_again(verified_release)
    team.run(verified_release, 15)

    assert team.run(team.deploy("v3")).state == "verified"


def test_faulty_release_still_fails_after_the_measured_recovery(team, incident):
    end_failure(team, incident)
    team.site.status = 500

    assert team.run(team.deploy("v2")).state == "failed"


def test_recovery_observes_a_doubted_release_again_and_clears_the_doubt(team, incident):
    release = team.deploy("v2")
    assert team.run(release).state == "inconclusive"
    Deployment.objects.filter(pk=release.pk).update(adverse_evidence_at=team.now)
    assert get_eligibility(release).status == TargetStatus.POSSIBLY_FAULTY

    end_failure(team, incident)

    assert team.run(release).state == "verified"
    assert get_eligibility(release).status == TargetStatus.VERIFIED


def test_recovery_during_the_window_restarts_it(team, incident):
    release = team.deploy("v2")
    team.run(release, 60)
    end_failure(team, incident)

    assert team.run(release, 120).state == "pending"
    assert team.run(release, 1).state == "verified"


def test_recovery_does_not_observe_the_suspect_again(team, incident):
    release = team.deploy("v2")
    Incident.objects.update(suspect=release)
    team.run(release)

    end_failure(team, incident)

    assert team.run(release).state == "inconclusive"


def test_later_measured_failure_does_not_clear_an_incident_that_checks_never_saw(team, verified_release):
    record_probe_hour(team)
    incident = declare_incident(team)
    team.site.status = 500
    assert team.run(team.deploy("v2")).state == "failed"
    start_failure(team, incident)
    team.site.status = 200
    fix = team.deploy("v3")
    end_failure(team, incident)

    assert team.run(fix).state == "inconclusive"


def test_fix_of_a_privacy_incident_passes_only_after_the_resolution(team):
    team.site.status = 500
    broken = team.deploy("v1")
    incident = declare_incident(team, privacy_at_risk=True)
    assert team.run(broken).state == "failed"
    team.site.status = 200
    fix = team.deploy("v2")
    verdict = team.run(fix)
    assert verdict.state == "inconclusive"
    assert "privacy" not in verdict.reason

    with consuming_events():
        lifecycle.resolve(incident, by=team.admin, anyway=True, resolved_at=team.now)

    assert team.run(fix).state == "verified"


@pytest.mark.parametrize("has_recovered", [True, False])
def test_doubtful_verdict_is_reviewed_only_after_the_recovery(team, incident, has_recovered):
    release = team.deploy("v2")
    team.run(release)
    if has_recovered:
        end_failure(team, incident)
    observation = ReleaseObservation.objects.get(live_period__deployment=release)

    assert contradictions._is_left_to_responders(observation, team.now) is not has_recovered


def get_service_page(team, person):
    return sign_in(person).get(f"/services/{team.environment.service.slug}/").text


def test_service_page_names_the_incident_that_prevents_verification(team, incident):
    end_failure(team, incident)
    assert "data-verification-blocked" not in get_service_page(team, team.admin)

    lifecycle.set_privacy_risk(incident, by=team.admin, at_risk=True)

    assert f'data-blind-spot="data_or_privacy">{incident.reference}<' in get_service_page(team, team.admin)


def test_service_page_does_not_name_an_incident_that_the_reader_cannot_see(team, verified_release):
    other = create_production_environment(team.environment.organisation, slug="billing")
    incident = IncidentFactory(environment=other, privacy_at_risk=True)
    unaffected = EnvironmentFactory(service=team.environment.service, name="eu", public_url=team.site.url)
    add_environments(incident, [team.environment], by=team.admin)

    html = get_service_page(team, create_responder_for(team.environment.service))

    assert f'data-verification-blocked="{team.environment.pk}"' in html
    assert f'data-verification-blocked="{unaffected.pk}"' not in html
    assert incident.reference not in html
    assert "data-blind-spot" not in html
