"""The portal knows what is live, what was rolled back and what is good, on every kind of host."""

from __future__ import annotations

import os

import pytest

from tests.release_model.support.release_tracking import clock, host
from tests.release_model.team import Team

__all__ = ["clock", "host"]

DEFAULT_SEED = "241"
# Keep it below 60, because the test reads one page of deployments.
STEP_COUNT = int(os.environ.get("RELEASE_MODEL_STEPS", "8"))  # one of each kind


def list_seeds() -> range:
    """Parse RELEASE_MODEL_SEEDS, which is one seed or a range such as 1-20."""
    first, _, last = os.environ.get("RELEASE_MODEL_SEEDS", DEFAULT_SEED).partition("-")
    return range(int(first), int(last or first) + 1)


@pytest.mark.parametrize("seed", list_seeds())
def test_portal_agrees_with_the_journal_after_every_event(host, clock, seed):
    team = Team(host, clock, seed)
    try:
        team.play(STEP_COUNT)
    except Exception as error:
        error.add_note(f"\nRELEASE_MODEL_SEEDS={seed} RELEASE_MODEL_STEPS={STEP_COUNT} on {type(host).__name__}:")
        error.add_note("\n".join(team.history))
        raise
