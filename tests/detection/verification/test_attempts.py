"""Further attempts on the live release, from the request to the verdict."""

import pytest

from apps.core.clock import frozen_at
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.reverification import verify_again

pytestmark = pytest.mark.core


def request_attempt(team, release):
    with frozen_at(team.now):
        verify_again(release, by=team.admin)


def test_failure_stands_until_an_attempt_passes(team):
    team.site.status = 500
    release = team.deploy("v1")
    assert team.run(release).state == "failed"

    team.site.status = 429
    request_attempt(team, release)
    assert team.run(release, seconds=30).state == "pending"
    assert get_eligibility(release).status == "verification_failed"
    assert team.run(release, seconds=600, step=30).state == "failed"

    team.site.status = 200
    request_attempt(team, release)
    assert team.run(release, seconds=300).state == "verified"
    assert get_eligibility(release).label == "Verified: 1 path; no API and no sign-in"


def test_pass_stands_until_an_attempt_fails(team, verified_release):
    team.site.status = 500
    request_attempt(team, verified_release)
    assert get_eligibility(verified_release).is_known_good
    assert team.run(verified_release).state == "failed"
    assert get_eligibility(verified_release).status == "verification_failed"
