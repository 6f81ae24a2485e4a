"""The users who are present can roll back and deploy the fix, unless their team chose to need someone else."""

import os

import pytest

from tests.security.liveness.history import History

# Between them, these have every emergency rule, playbook, disruption and episode.
DEFAULT_SEEDS = (3, 10, 13, 51, 67)
EXTENDED_SEEDS = sorted({*DEFAULT_SEEDS, *range(25)})


def pytest_generate_tests(metafunc):
    """LIVENESS_SEEDS selects seeds and ranges, such as 7,40-60."""
    seeds = EXTENDED_SEEDS if metafunc.config.getoption("extended") else DEFAULT_SEEDS
    if selection := os.environ.get("LIVENESS_SEEDS"):
        ranges = (item.partition("-") for item in selection.split(","))
        seeds = [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]
    metafunc.parametrize("seed", seeds)


@pytest.mark.usefixtures("transactional_db")
def test_team_rolls_back_and_deploys_the_fix(provider_simulators, seed):
    log = [f"LIVENESS_SEEDS={seed}"]
    try:
        History(seed, provider_simulators, log).play()
    except Exception as error:
        error.add_note("\n".join(log))
        raise
