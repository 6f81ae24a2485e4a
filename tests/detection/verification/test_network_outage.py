"""The portal loses its own network while it observes a release."""

import errno

import pytest

from apps.health.models import ReleaseObservation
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


def test_replaced_release_is_not_observed_again(team, outage):
    release = team.deploy("v1")
    team.run(release, step=60)
    team.deploy("v2")
    assert team.run(release, 1).state == "inconclusive"
    assert not ReleaseObservation.objects.exclude(retry_at=None).exists()


def test_repeats_are_limited(team, outage, monkeypatch):
    monkeypatch.setattr(observations, "MAX_RETRIES", 0)
    release = team.deploy("v1")
    team.run(release, step=60)
    outage.clear()
    assert team.run(release, 1).state == "inconclusive"
