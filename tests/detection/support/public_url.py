"""Helpers shared by `verification/test_public_url.py` and related tests."""

from datetime import timedelta

from apps.health.models import ProbeRound, ReleaseObservation


def record_probe_hour(team, *, failures=0, slowest_ms=5, version=""):
    times = [team.now + timedelta(seconds=10 * number) for number in range(1, 361)]
    team.now = times[-1]
    ProbeRound.objects.bulk_create(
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
