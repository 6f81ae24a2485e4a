"""Whatever has just happened, an outage after a clock jump is reported."""

from random import Random

import pytest

from apps.health.models import Failure
from apps.notifications.models import Notification
from apps.portal.database.clock_jumps import ClockMonitor
from apps.releases.tracking import host
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.story_model.operations import (
    Approve,
    BreakDatabase,
    DeclareIncident,
    Deploy,
    PreApprove,
    Propose,
    RepairDatabase,
    ResolveIncident,
    StayHealthy,
    Wait,
    choose_operation,
)
from tests.story_model.portal import get_production
from tests.story_model.stories import Start, list_seeds

pytestmark = pytest.mark.slow

HOUR = 3600
DAY = 24 * HOUR
HISTORIES = {
    "a verified release": (Start(1), [PreApprove()]),
    "an outage that ended": (Start(1), [BreakDatabase(wait_seconds=120), RepairDatabase(), StayHealthy()]),
    "an open incident": (Start(2, has_open_incident=True), [StayHealthy()]),
    "a resolved incident": (
        Start(1),
        [
            Deploy(error_percent=100, wait_seconds=90),
            DeclareIncident(),
            Propose(),
            Approve(wait_seconds=120),
            ResolveIncident(),
            StayHealthy(),
        ],
    ),
}


def play(world, *steps):
    for step in steps:
        step.apply(world)
        world.wait(step.wait_seconds)


def jump(world, seconds):
    monitor = ClockMonitor()
    monitor.check()
    world.clock.sleep(seconds)
    host.clear_cache()  # it expires by the monotonic clock, which does not really jump
    monitor.check()


def list_emails_during(world, *steps):
    earlier_ids = list(Notification.objects.values_list("pk", flat=True))
    play(world, *steps)
    emails = Notification.objects.filter(state="delivered").exclude(pk__in=earlier_ids)
    return list(emails.values_list("subject", flat=True))


def check_outage_is_reported(world):
    run_count = Rollback.objects.count()
    had_failed = get_production().live.has_failed_verification
    assert not list_emails_during(world, StayHealthy(wait_seconds=0))

    assert list_emails_during(world, BreakDatabase(is_reported=False, wait_seconds=150))
    assert Failure.objects.get(ended_at=None).reported_at
    assert get_production().live.has_failed_verification == had_failed
    assert not Rollback.objects.filter(number__gt=run_count).exclude(approved_at=None).exists()


@pytest.mark.parametrize(
    ("name", "seconds"),
    [*((name, -3 * HOUR) for name in HISTORIES), ("an open incident", -400 * DAY), ("an open incident", 3 * HOUR)],
)
def test_outage_is_reported_without_blaming_the_release(player, name, seconds):
    start, steps = HISTORIES[name]
    world = player.restore(start.team_size, has_open_incident=start.has_open_incident)
    play(world, *steps)

    jump(world, seconds)

    check_outage_is_reported(world)


@pytest.mark.parametrize("name", ["a verified release", "an outage that ended"])
def test_faulty_release_is_rolled_back_to_its_predecessor_after_the_clock_is_set_back(player, name):
    start, steps = HISTORIES[name]
    world = player.restore(start.team_size, has_open_incident=start.has_open_incident)
    play(world, *steps)
    good = get_production().live

    jump(world, -3 * HOUR)

    assert list_emails_during(world, Deploy(error_percent=100, wait_seconds=105))
    faulty = good.environment.deployments.latest("deployed_at")
    assert (faulty.version, faulty.has_failed_verification) == (world.model.releases[-1].version, True)
    if not Rollback.objects.filter(previous=faulty).exists():
        play(world, DeclareIncident(), Propose(), Approve(wait_seconds=90))
    run = Rollback.objects.get(previous=faulty)
    assert (run.target, run.state) == (good, "succeeded")


@pytest.mark.parametrize("step_count", [2, 3], ids=["before the proposal", "before the approval"])
def test_incident_is_rolled_back_and_resolved_although_the_clock_is_set_back(player, step_count):
    start, steps = HISTORIES["a resolved incident"]
    world = player.restore(start.team_size)
    good = get_production().live
    play(world, *steps[:step_count])

    jump(world, -3 * HOUR)
    play(world, *steps[step_count:-1])

    run = Rollback.objects.get()
    assert (run.target, run.state, run.incident.state) == (good, "succeeded", "resolved")
    assert run.outcome.verdict in ("better", "unknown")


@pytest.mark.parametrize("seed", list_seeds("CLOCK_SEEDS", default="1"))
def test_outage_is_reported_after_a_generated_story(player, seed):
    rng = Random(seed)
    world = player.restore(team_size=2 - seed % 2, has_open_incident=seed % 4 >= 2)
    for _ in range(4):
        play(world, choose_operation(world, rng))
    if world.model.database_outage:
        play(world, RepairDatabase())
    play(world, Wait(wait_seconds=120))
    if not world.model.is_healthy:
        play(world, Deploy(wait_seconds=120))

    jump(world, rng.choice([-600, -3 * HOUR, -36 * HOUR, -400 * DAY, 3 * HOUR]))
    play(world, StayHealthy())

    emails = list_emails_during(world, BreakDatabase(is_reported=False, wait_seconds=150))
    assert emails, "\n".join(f"{row.recorded_at:%X} {row.kind}: {row.text}" for row in Event.objects.after(0))
