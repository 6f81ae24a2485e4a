"""Helpers shared by `verification/test_public_url.py` and related tests."""

from datetime import timedelta

from apps.health.models import ProbeRound, ReleaseObservation
from tests.health.support.rounds import save_rounds


def record_probe_hour(team, *, failures=0, slowest_ms=5, version=""):
    times = [team.now + timedelta(seconds=10 * number) for number in range(1, 361)]
    team.now = times[-1]
    save_rounds(
        ProbeRound(
            organisation=team.environment.organisation,
            environment=team.environment,
            at=at,
            requests=1,
            failures=failures,
            slowest_ms=slowest_ms,
            version=version,
        )
        for at in times
    )


def get_observation(deployment):
    return ReleaseObservation.objects.get(live_period__deployment=deployment)
