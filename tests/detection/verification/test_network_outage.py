"""The portal loses its own network while it observes a release."""

import errno
from datetime import timedelta

import pytest

from apps.deployments.models import MonitoringChange
from apps.deployments.services import change_environment
from apps.health.models import ReleaseObservation
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.verification import observations
from tests.checks.support.network import fail_connections


@pytest.fixture
def outage(monkeypatch):
    return fail_connections(monkeypatch, {"127.0.0.1": errno.ENETUNREACH})


def test_outage_at_the_end_extends_the_window(team, monkeypatch):
    release = team.deploy("v1")
    team.run(release, 75)
    outage = fail_connections(monkeypatch, {"127.0.0.1": errno.ENETUNREACH})
    verdict = team.run(release, 60)
    assert verdict.state == "pending"
    assert "failed on the portal's side" in verdict.reason

    outage.clear()
    assert team.run(release).state == "verified"


@pytest.mark.parametrize(("status", "state"), [(200, "verified"), (500, "failed")])
def test_release_is_observed_again_after_a_long_outage(team, outage, status, state):
    team.site.status = status
    release = team.deploy("v1")
    assert team.run(release, 360, step=60).state == "inconclusive"
    assert (release.adverse_evidence_at, ReleaseObservation.objects.count()) == (None, 1)

    outage.clear()
    assert team.run(release).state == state
    assert not ReleaseObservation.objects.exclude(retry_at=None).exists()


@pytest.mark.core
def test_replaced_release_is_not_observed_again(team, outage):
    release = team.deploy("v1")
    team.run(release, step=60)
    team.deploy("v2")
    assert team.run(release, 1).state == "inconclusive"
    assert not ReleaseObservation.objects.exclude(retry_at=None).exists()


@pytest.mark.parametrize(("is_continuous", "delay"), [(True, timedelta(minutes=10)), (False, timedelta(hours=6))])
def test_retries_back_off_further_if_the_site_scales_to_zero(team, outage, is_continuous, delay):
    change_environment(team.environment, by=team.admin, monitoring=MonitoringChange(is_continuous=is_continuous))
    assert team.run(team.deploy("v1"), 360, step=60).state == "inconclusive"
    team.now += timedelta(days=7)
    team.poll()
    assert ReleaseObservation.objects.get().retry_at == team.now + delay


def test_repeats_are_limited(team, outage, monkeypatch):
    monkeypatch.setattr(observations, "MAX_RETRIES", 0)
    release = team.deploy("v1")
    team.run(release, step=60)
    outage.clear()
    assert team.run(release, 1).state == "inconclusive"


@pytest.mark.parametrize(("status", "state"), [(200, "verified"), (500, "failed")])
def test_outage_within_the_window_does_not_change_the_verdict(team, monkeypatch, status, state):
    release = team.deploy("v1")
    team.run(release, 30)
    outage = fail_connections(monkeypatch, {"127.0.0.1": errno.ENETUNREACH})
    assert team.run(release, 60).state == "pending"
    outage.clear()
    team.site.status = status
    assert team.run(release, 180).state == state


def test_archived_environment_is_not_requested_again(team, outage):
    release = team.deploy("v1")
    team.run(release, step=60)
    team.configure(archived_at=team.now)
    outage.clear()
    assert (team.run(release, 1).state, team.site.request_count) == ("inconclusive", 0)
    assert not ReleaseObservation.objects.exclude(retry_at=None).exists()


@pytest.mark.parametrize(("mark", "is_good"), [(mark_good, True), (mark_unfit, False)])
def test_repeat_keeps_the_mark_of_a_user(team, outage, mark, is_good):
    release = team.deploy("v1")
    team.run(release, step=60)
    mark(release, by=team.admin, reason="Tested by hand")
    outage.clear()
    assert team.run(release).state == "verified"
    assert get_eligibility(release).is_known_good is is_good
