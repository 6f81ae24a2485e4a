"""A commander who always presses the primary button does no foreseeable harm, and gets one answer everywhere."""

import os

import pytest
from django.core import mail

from apps.rollbacks.models import Rollback
from tests.story_model.commander.operations import (
    ConnectDatabase,
    DeployBuild,
    DeployFlag,
    MigrateAfterGoLive,
    Obey,
    ObeyUntilRecovery,
    ReportMigration,
)
from tests.story_model.commander.player import RECENT_ROLLBACK, REPAIRED_ROLLBACK, CommanderPlayer
from tests.story_model.operations import BreakDatabase, DeclareIncident, PreApprove, Propose, RepairDatabase
from tests.story_model.stories import Start, list_seeds

pytestmark = pytest.mark.slow

DEFAULT_SEEDS = "1-2"
STEP_COUNT = int(os.environ.get("STORY_STEPS", "5"))
MAX_REPLAYS = int(os.environ.get("STORY_MAX_REPLAYS", "15"))
REGRESSIONS = {
    "open incident ages the target": [
        *RECENT_ROLLBACK,
        DeployBuild(migration="reported", wait_seconds=120),
        DeployBuild(error_percent=35, wait_seconds=60),
        ObeyUntilRecovery(),
    ],
    "later migration explains an earlier failure": [
        *REPAIRED_ROLLBACK,
        DeployBuild(error_percent=100, migration="reported", wait_seconds=75),
    ],
    "release that only adds a flag": [
        DeployFlag(error_percent=100, wait_seconds=60),
        DeclareIncident(),
        ObeyUntilRecovery(),
    ],
    "migration after go-live, under a monitor": [
        PreApprove(),
        ConnectDatabase(),
        MigrateAfterGoLive(wait_seconds=210),
        Obey(entry_point="incident", wait_seconds=30),
    ],
    "migration reported while the portal's proposal waits": [
        PreApprove(),
        DeployBuild(error_percent=100, wait_seconds=180),
        DeployBuild(error_percent=35, migration="unreported", wait_seconds=75),
        ReportMigration(),
        Obey(entry_point="incident", wait_seconds=30),
    ],
    "brief database outage under a release that had already failed": [
        DeployBuild(error_percent=100, wait_seconds=120),
        BreakDatabase(wait_seconds=30),
        RepairDatabase(wait_seconds=30),
        ObeyUntilRecovery(),
    ],
    "new flag fails before the incident has recovered from an outage": [
        *RECENT_ROLLBACK,
        BreakDatabase(wait_seconds=150, is_reported=False, is_flapping=True),
        RepairDatabase(wait_seconds=120),
        DeployFlag(error_percent=100, wait_seconds=120),
        ObeyUntilRecovery(),
    ],
}


@pytest.fixture(scope="module")
def player_class():
    return CommanderPlayer


@pytest.mark.parametrize("seed", list_seeds("COMMANDER_SEEDS", default=DEFAULT_SEEDS))
def test_generated_story_passes_every_check(player, seed):
    if failure := player.generate(seed, STEP_COUNT):
        failure = player.shrink(failure, MAX_REPLAYS)
        failure.error.add_note(f"COMMANDER_SEEDS={seed} STORY_STEPS={STEP_COUNT}\n{failure.describe()}")
        raise failure.error


@pytest.mark.parametrize("name", REGRESSIONS)
def test_recorded_story_passes_every_check(player, name):
    if failure := player.replay(Start(1), REGRESSIONS[name]):
        failure.error.add_note(failure.describe())
        raise failure.error


def test_new_flag_soon_after_a_repaired_rollback_is_named_in_the_report(player):
    failure = player.replay(Start(1), [*REPAIRED_ROLLBACK, DeployFlag(error_percent=100, wait_seconds=90)])

    assert failure is None, failure.describe()
    assert "checkout-3" in mail.outbox[-1].body


def test_own_plan_must_be_updated_once_a_migration_is_reported(player):
    failure = player.replay(Start(1), [DeployBuild(migration="unreported"), Propose(), ReportMigration()])

    assert failure is None, failure.describe()
    assert Rollback.objects.get().is_outdated
