"""The portal keeps its promises, and says only what is true, through any sequence of releases and failures."""

import os

import pytest

from apps.deployments.models import Environment
from apps.health.models import Failure
from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.story_model.operations import (
    AddRecoveredEnvironment,
    Approve,
    BreakDatabase,
    DeclareIncident,
    Deploy,
    DeployWithClockAhead,
    EditPaths,
    NameFix,
    PreApprove,
    Propose,
    RepairDatabase,
    ReviewOutage,
    RunSmokeTest,
    StayHealthy,
    Undo,
    UpgradePortal,
    Wait,
)
from tests.story_model.portal import to_story_time
from tests.story_model.stories import Start, list_seeds

pytestmark = pytest.mark.slow

DEFAULT_SEEDS = "3-5"
STEP_COUNT = int(os.environ.get("STORY_STEPS", "6"))
MAX_REPLAYS = int(os.environ.get("STORY_MAX_REPLAYS", "15"))
# Shrunk stories that once failed. Unlike a seed, they survive changes to the generator.
REGRESSIONS = {
    "slow start under a trigger": (
        Start(1),
        [PreApprove(playbook="triggered-rollback"), Deploy(wait_seconds=75, start_seconds=45)],
    ),
    "abandoned proposal": (Start(2), [PreApprove(), Propose(), Deploy(wait_seconds=180, error_percent=100)]),
    "rollback of a release that never failed": (Start(2), [Propose(), Approve(wait_seconds=45)]),
    "edited paths": (Start(1), [PreApprove(), EditPaths()]),
    "harmful rollback": (
        Start(1),
        [
            PreApprove(),
            Deploy(wait_seconds=285, error_percent=35, migration="unreported"),
            Undo(),
            Approve(wait_seconds=90),
        ],
    ),
    "outage and stopped worker after a rollback that worked": (
        Start(2, has_open_incident=True),
        [
            BreakDatabase(wait_seconds=105, is_reported=False),
            Wait(wait_seconds=60),
            Wait(wait_seconds=600, is_worker_stopped=True),
        ],
    ),
    "second faulty release in an open incident": (
        Start(2, has_open_incident=True),
        [Deploy(wait_seconds=165, error_percent=100), Approve(wait_seconds=60)],
    ),
    "fix, then a faulty release, in an incident with two environments": (
        Start(2, has_open_incident=True),
        [
            AddRecoveredEnvironment(),
            Deploy(wait_seconds=30, start_seconds=45),
            Deploy(wait_seconds=120),
            Deploy(wait_seconds=90, error_percent=100),
        ],
    ),
    "incident dated before the sixth release, whose rollback ends before the next probe": (
        Start(1),
        [
            Deploy(),
            Deploy(),
            Deploy(wait_seconds=120),
            Deploy(wait_seconds=135, error_percent=100),
            DeclareIncident(started_seconds_ago=150),
            Propose(accepts_form_target=True),
            Approve(wait_seconds=30, are_probes_late=True),
            Wait(wait_seconds=60),
        ],
    ),
    "second incident after a rollback across a destructive migration": (
        Start(1),
        [
            Deploy(wait_seconds=90, error_percent=35, migration="destructive"),
            Propose(),
            Approve(wait_seconds=120),
            DeclareIncident(),
        ],
    ),
    "clock corrected between a faulty release and its rollback": (
        Start(1),
        [PreApprove(), DeployWithClockAhead(wrong_seconds=15, error_percent=100, wait_seconds=195)],
    ),
    "named fix, then an outage that is not public": (
        Start(2, has_open_incident=True),
        [NameFix(), BreakDatabase(wait_seconds=135), ReviewOutage(decision="not_public", wait_seconds=60)],
    ),
    "database outage": (Start(1), [BreakDatabase(wait_seconds=120), RepairDatabase(), StayHealthy()]),
    "upgrade during a database outage": (Start(1), [BreakDatabase(wait_seconds=120), UpgradePortal(wait_seconds=120)]),
    "upgrade during an unexplained outage": (
        Start(2),
        [BreakDatabase(wait_seconds=120, is_reported=False), UpgradePortal(wait_seconds=120)],
    ),
    "upgrade while a faulty release is live": (
        Start(1),
        [Deploy(wait_seconds=150, error_percent=100), UpgradePortal(wait_seconds=120)],
    ),
    "faulty release whose first requests pass": (
        Start(2),
        [BreakDatabase(wait_seconds=150), Deploy(wait_seconds=30, error_percent=35), RepairDatabase(wait_seconds=30)],
    ),
    "release during an unexplained outage": (
        Start(2),
        [
            BreakDatabase(wait_seconds=240, is_reported=False),
            Deploy(wait_seconds=180),
            RepairDatabase(wait_seconds=120),
            StayHealthy(),
        ],
    ),
}


@pytest.mark.parametrize("seed", list_seeds("STORY_SEEDS", default=DEFAULT_SEEDS))
def test_generated_story_keeps_every_invariant(player, seed):
    if failure := player.generate(seed, STEP_COUNT):
        failure = player.shrink(failure, MAX_REPLAYS)
        failure.error.add_note(f"STORY_SEEDS={seed} STORY_STEPS={STEP_COUNT}\n{failure.describe()}")
        raise failure.error


@pytest.mark.parametrize("name", REGRESSIONS)
def test_recorded_story_keeps_every_invariant(player, name):
    if failure := player.replay(*REGRESSIONS[name]):
        failure.error.add_note(failure.describe())
        raise failure.error


def test_failing_story_is_shrunk_to_its_cause(player, monkeypatch):
    def check_database_is_up(world):
        assert world.model.database_outage is None

    monkeypatch.setattr("tests.story_model.stories.INVARIANTS", [check_database_is_up])
    failure = player.replay(Start(1), [EditPaths(), BreakDatabase(is_flapping=True)])

    assert player.shrink(failure, max_replays=5).steps == [BreakDatabase()]


def test_failed_smoke_test_starts_nothing_and_a_rerun_ends_the_failure(player):
    steps = [PreApprove(), Deploy(), RunSmokeTest(finds_fault=True, wait_seconds=30), RunSmokeTest(wait_seconds=90)]
    failure = player.replay(Start(1), steps)

    assert failure is None, failure.describe()
    assert not Rollback.objects.exists()
    assert Failure.objects.get().ending == "verified"
    assert Notification.objects.filter(created_at__gte=Failure.objects.get().started_at).count() == 2


def test_failed_smoke_test_does_not_hold_back_a_promised_rollback(player):
    failure = player.replay(Start(1), [PreApprove(), Deploy(error_percent=100), RunSmokeTest(wait_seconds=75)])

    assert failure is None, failure.describe()
    assert Event.objects.filter(kind="release.verification_failed", details__source="smoke_test").exists()
    assert Rollback.objects.get().approval_request.pre_approval_id


def test_outage_after_a_clock_correction_is_reported_without_blaming_the_release(player):
    deploy = DeployWithClockAhead(is_corrected_while_stopped=True, wait_seconds=45)
    failure = player.replay(Start(1), [PreApprove(), deploy, BreakDatabase(is_reported=False, wait_seconds=150)])

    assert failure is None, failure.describe()
    started_at = Failure.objects.get().started_at
    assert to_story_time(started_at) >= player.server.model.database_outage.started_at
    assert Notification.objects.filter(state="delivered", created_at__gte=started_at).exists()
    assert not Environment.objects.get().live.has_failed_verification
    assert not Rollback.objects.exists()


def test_clock_correction_keeps_the_interval_between_automatic_rollbacks(player):
    first = DeployWithClockAhead(error_percent=100, wrong_seconds=195)
    failure = player.replay(Start(1), [PreApprove(), first, Deploy(error_percent=100, wait_seconds=120)])

    assert failure is None, failure.describe()
    assert [run.state for run in Rollback.objects.order_by("number")] == ["succeeded", "awaiting_approval"]
