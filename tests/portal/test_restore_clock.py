"""A restore is no clock jump, and does not end the doubt after one."""

from datetime import timedelta

import pytest

from apps.core.clock import database_now
from apps.portal.database.clock_jumps import ClockMonitor
from apps.timeline.clock_state import is_clock_in_doubt
from apps.timeline.events import CLOCK_JUMPED
from apps.timeline.models import ClockState, Event
from tests.portal.support.backups import Backup, admin, execute, single_connection

__all__ = ["admin", "single_connection"]

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("admin")]


def create_backup(age: timedelta) -> Backup:
    """Return a backup whose reading of the clock has this age. The database then has a current one."""
    ClockState.objects.update_or_create(pk=1, defaults={"checked_at": database_now() - age})
    backup = Backup()
    ClockState.objects.update(checked_at=database_now())
    return backup


def list_jump_days() -> list[int]:
    jumps = Event.objects.filter(kind=CLOCK_JUMPED.name)
    return [round(timedelta(seconds=event.details["seconds"]) / timedelta(days=1)) for event in jumps]


@pytest.mark.parametrize("is_restarted", [False, True], ids=["running", "restarted"])
def test_age_of_the_backup_is_not_taken_for_a_jump(is_restarted):
    backup, monitor = create_backup(timedelta(days=45)), ClockMonitor()
    monitor.check()

    backup.restore()
    (ClockMonitor() if is_restarted else monitor).check()

    assert list_jump_days() == []
    assert not is_clock_in_doubt()


def test_doubted_clock_stays_in_doubt():
    backup, monitor = create_backup(timedelta()), ClockMonitor()
    ClockState.objects.update(checked_at=database_now() - timedelta(days=400))
    monitor.check()
    assert list_jump_days() == [400]

    backup.restore()
    monitor.check()

    assert is_clock_in_doubt()


def test_jump_while_the_portal_was_stopped_is_still_noticed():
    backup = create_backup(timedelta(days=401))
    ClockState.objects.update(checked_at=database_now() - timedelta(days=400))

    backup.restore()
    ClockMonitor().check()

    assert list_jump_days() == [400]


def test_backup_from_a_clock_that_was_ahead_counts_as_a_backward_jump():
    create_backup(timedelta(days=-3)).restore()

    ClockMonitor().check()

    assert list_jump_days() == [-3]


def test_unreadable_state_does_not_prevent_a_restore():
    backup = create_backup(timedelta(days=1))
    execute("ALTER TABLE timeline_clockstate RENAME TO damaged")

    backup.restore()
    ClockMonitor().check()

    assert list_jump_days() == []
    assert is_clock_in_doubt()
