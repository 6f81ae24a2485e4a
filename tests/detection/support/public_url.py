"""Helpers shared by `verification/test_public_url.py` and related tests."""

from datetime import timedelta

from apps.health.models import ProbeRound, ReleaseObservation


def record_probe_hour(team, *, failures=0, slowest_ms=5, version=""):
    for _ in range(360):
        team.now += timedelta(seconds=10)
        ProbeRound.objects.create(
            organisation=team.environment.organisation,
            environment=team.environment,
            at=team.now,
            requests=1,
            failures=failures,
            slowest_ms=slowest_ms,
            version=version,
        )


def get_observation(deployment):
    return ReleaseObservation.objects.get(live_period__deployment=deployment)
