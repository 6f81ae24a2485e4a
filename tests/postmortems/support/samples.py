"""Probe samples around an incident's start."""

from datetime import timedelta

from apps.health.models import ProbeRound
from tests.health.support.rounds import save_rounds


def add_samples(environment, started_at):
    save_rounds(
        ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=started_at + timedelta(seconds=seconds),
            requests=10,
            failures=4 if 0 <= seconds < 400 else 0,
        )
        for seconds in range(-300, 530, 10)
    )
