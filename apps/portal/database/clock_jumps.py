"""Detects that the Postgres clock has jumped, resumes pending work, and puts the clock in doubt.

A machine that boots with a wrong clock and then synchronises can jump by hours or years, in either direction. Either
side of a jump may be the wrong one, so no recorded time is changed. See `apps.timeline.clock_state`.
"""

from __future__ import annotations

import logging
import time
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Max, OuterRef, Subquery

from apps.accounts.models import Organisation
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.detection.models import Watch
from apps.health.models import ProbeRound
from apps.portal.database.scheduled_times import bring_forward
from apps.readiness import rechecks
from apps.releases.verification.observations import restart_after_clock_jump
from apps.rollbacks.models import Worker
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_state import JUMP_THRESHOLD
from apps.timeline.event_kinds import EventKind
from apps.timeline.events import CLOCK_CONFIRMED, CLOCK_JUMPED
from apps.timeline.models import ChainHead, ClockState, Event
from rollback_portal.sdk.durations import format_duration

logger = logging.getLogger(__name__)

SETTLING_TIME = timedelta(hours=1)  # NTP has answered by then
MAX_PLAUSIBLE_STOP = timedelta(days=30)  # a forward jump while no worker ran looks like a stop of that length


class ClockMonitor:
    """Compares the database's clock with its last stored reading, and with the time that this process has run."""

    def __init__(self) -> None:
        self.last_uptime: float | None = None

    def check(self) -> None:
        """Record the clock, and handle a jump since the last check. Idempotent and safe to run concurrently."""
        uptime = _read_uptime()
        with transaction.atomic():
            state = _lock_state()
            latest = max([state.checked_at, *_list_recorded_times()])
            now = database_now()
            if latest - now > JUMP_THRESHOLD:
                _handle_jump(state, now - latest, now)
            elif jump := self._find_forward_jump(state, now):
                _handle_jump(state, jump, now)
            elif now - state.checked_at > SETTLING_TIME:
                # It was probably just a stop, so nobody is warned. But the machine may not have the time yet.
                state.doubted_until = max(now + SETTLING_TIME, state.doubted_until or now)
            elif state.doubted_until and state.doubted_until <= now:
                _end_doubt(state)
            if state.set_back_from and state.set_back_from + SETTLING_TIME <= now:
                state.set_back_from = state.set_back_to = None
            state.checked_at = now
            state.save()
        self.last_uptime = uptime

    def _find_forward_jump(self, state: ClockState, now: datetime) -> timedelta | None:
        gap = now - state.checked_at
        if self.last_uptime is not None:
            # This spans both readings of the clock, so a slow query or a pause cannot look like a jump.
            jump = gap - timedelta(seconds=_read_uptime() - self.last_uptime)
            return jump if jump > JUMP_THRESHOLD else None
        set_back_from, set_back_to = state.set_back_from, state.set_back_to
        if set_back_from and set_back_to and state.checked_at < set_back_from and gap > set_back_from - set_back_to:
            return gap  # long enough to have undone the last backward jump
        return gap if gap > MAX_PLAUSIBLE_STOP else None


_monitor = ClockMonitor()


@periodic_task("detect clock jumps", interval_seconds=JUMP_THRESHOLD.total_seconds())
def detect_clock_jump() -> None:
    _monitor.check()


@transaction.atomic
def confirm_clock() -> datetime:
    """End the doubt, because an operator says that the clock is right. Return the time that was confirmed."""
    ClockMonitor().check()  # otherwise a jump that no worker has seen yet would bring the doubt back
    state = _lock_state()
    if state.doubted_until:
        _end_doubt(state)
        state.save()
        _record_everywhere(CLOCK_CONFIRMED, {})
    return state.checked_at


def describe_jump(jump: timedelta) -> str:
    """Return, for example, “back by 3h”."""
    return f"{'back' if jump < timedelta() else 'forward'} by {format_duration(abs(jump))}"


def restart_measurements(now: datetime) -> None:
    """Repeat the measurements in progress, because the time that they missed is unknown."""
    restart_after_clock_jump(now)
    rechecks.reschedule_after_clock_jump(now)
    Watch.objects.filter(ended_at=None).update(trigger_states={})


def _read_uptime() -> float:
    """Return a monotonic time that includes a suspend. On macOS, CLOCK_MONOTONIC does."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def _lock_state() -> ClockState:
    state, _ = ClockState.objects.select_for_update().get_or_create(pk=1, defaults={"checked_at": database_now()})
    return state


def _list_recorded_times() -> list[datetime]:
    """Return the latest heartbeat and audit events, which can be later than the last check."""
    head_event = Event.objects.filter(organisation=OuterRef("organisation"), seq=OuterRef("seq"))
    event_times = ChainHead.objects.values_list(Subquery(head_event.values("recorded_at")), flat=True)
    heartbeat_at = Worker.objects.aggregate(at=Max("heartbeat_at"))["at"]
    return list(filter(None, [heartbeat_at, *event_times]))


def _handle_jump(state: ClockState, jump: timedelta, now: datetime) -> None:
    if jump < timedelta():
        state.set_back_from, state.set_back_to = now - jump, now
        bring_forward(-jump, now)
        Worker.objects.filter(heartbeat_at__gt=database_now() + JUMP_THRESHOLD).delete()
        ProbeRound.objects.filter(at__gt=database_now()).update(is_set_aside=True)
    else:
        ProbeRound._base_manager.filter(is_set_aside=True, at__lte=now).update(is_set_aside=False)
    restart_measurements(now)

    # Jumps that cancel out leave the clock where it was trusted before.
    state.last_jump = jump
    state.net_jump += jump
    state.doubted_until = now + SETTLING_TIME + abs(state.net_jump)
    # This also replaces the future-dated head of each audit log, which would be taken for another jump.
    _record_everywhere(CLOCK_JUMPED, {"change": describe_jump(jump), "seconds": jump.total_seconds()})
    logger.warning("The Postgres clock moved %s. Synchronise it with NTP.", describe_jump(jump))


def _end_doubt(state: ClockState) -> None:
    state.doubted_until, state.last_jump, state.net_jump = None, None, timedelta()


def _record_everywhere(kind: EventKind, details: dict[str, str | float]) -> None:
    for organisation in Organisation.objects.order_by("pk"):
        record_event(kind, organisation, details, by=SYSTEM)
