"""Detects that the Postgres clock jumped backwards, and moves the times that the wrong clock wrote back with it.

A machine that boots with a wrong clock and then synchronises can jump by hours. Audit events are not changed: a
further event says which of them are dated too late.
"""

from __future__ import annotations

import logging
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import connection, transaction
from django.db.models import Exists, Max, Min, OuterRef, QuerySet, Subquery

from apps.accounts.models import Organisation
from apps.core.clock import database_now
from apps.core.locks import advisory_lock
from apps.core.periodic_tasks import periodic_task
from apps.portal.database.stored_times import WRITE_TOLERANCE, ClockJump, correct_stored_times
from apps.readiness import rechecks
from apps.releases.verification.observations import restart_after_clock_jump
from apps.rollbacks.models import Worker
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.events import CLOCK_CORRECTED
from apps.timeline.models import ChainHead, Event
from rollback_portal.sdk.durations import format_duration

logger = logging.getLogger(__name__)

JUMP_THRESHOLD = timedelta(seconds=10)  # smaller jumps are simply waited out
MAX_DETECTION_DELAY = 2 * JUMP_THRESHOLD
MAX_EVENT_DELAY = timedelta(seconds=1)  # between the times that a change stores and the time of its event
MAX_PLAUSIBLE_ERROR = timedelta(days=2)  # more than any mistaken time zone
MIN_PLAUSIBLE_TIME = datetime(2025, 1, 1, tzinfo=UTC)


class ClockMonitor:
    """Tracks the latest time observed. Heartbeats and audit events reveal a jump while the portal was stopped."""

    def __init__(self) -> None:
        self.last_seen_at: datetime | None = None
        self.seq_by_organisation: dict[UUID, int] = {}  # the heads of the audit logs at `last_seen_at`

    def check(self) -> None:
        """Correct the stored times if the clock has jumped backwards. Idempotent and safe to run concurrently."""
        latest, now, heads = self._read_clock()
        if latest - now > JUMP_THRESHOLD:
            with transaction.atomic():
                with connection.cursor() as cursor:
                    cursor.execute("SET LOCAL statement_timeout = '15min'")  # scans whole tables
                advisory_lock("clock correction")
                corrections = Event.objects.filter(kind=CLOCK_CORRECTED.name).values_list("organisation", "seq")
                if any(seq and seq > self.seq_by_organisation.get(pk, 0) for pk, seq in corrections):
                    self.last_seen_at = None  # another worker has corrected the jump that it shows
                latest, now, _ = self._read_clock()
                if latest - now > JUMP_THRESHOLD:
                    _correct_jump(latest, now)
            _, now, heads = self._read_clock()
        self.last_seen_at, self.seq_by_organisation = now, heads

    def _read_clock(self) -> tuple[datetime, datetime, dict[UUID, int]]:
        """Return the latest time observed, the present time, and the heads of the audit logs."""
        head_event = Event.objects.filter(organisation=OuterRef("organisation"), seq=OuterRef("seq"))
        heads = list(ChainHead.objects.values_list("organisation", "seq", Subquery(head_event.values("recorded_at"))))
        last_heartbeat_at = Worker.objects.aggregate(at=Max("heartbeat_at"))["at"]
        now = database_now()
        # A time that was recorded earlier can be ahead of `now` only if the clock has moved backwards.
        observed_times = [last_heartbeat_at, self.last_seen_at, *(recorded_at for _, _, recorded_at in heads)]
        return max([now, *filter(None, observed_times)]), now, {pk: seq for pk, seq, _ in heads}


_monitor = ClockMonitor()


@periodic_task("detect clock jumps", interval_seconds=JUMP_THRESHOLD.total_seconds())
def detect_clock_jump() -> None:
    _monitor.check()


def _correct_jump(latest: datetime, now: datetime) -> None:
    jump = _measure_jump(latest, now)
    offset = format_duration(jump.offset)
    for organisation in Organisation.objects.order_by("pk"):
        wrong_events = _get_events(organisation.pk).filter(jump.match_wrong_times("time", database_now()))
        seqs = wrong_events.aggregate(first_seq=Min("seq"), last_seq=Max("seq")) if jump.corrects_history else {}
        details = {"offset": offset, "offset_seconds": jump.offset.total_seconds(), **seqs}
        record_event(CLOCK_CORRECTED, organisation, details, by=SYSTEM)
    correct_stored_times(jump, now)
    reschedule_after_jump(now)
    Worker.objects.filter(heartbeat_at__gt=database_now() + WRITE_TOLERANCE).delete()
    logger.warning(
        "The Postgres clock jumped backwards by %s. %s Synchronise the clock with NTP.",
        offset,
        "Stored times were moved back with it. Audit events keep their original times."
        if jump.corrects_history
        else "The clock may be wrong now, so monitoring was rescheduled but the history was not changed.",
    )


def _measure_jump(latest: datetime, now: datetime) -> ClockJump:
    """Find the size of the jump, and which times are from the wrong clock. Only the audit log has an order of its own.

    The size is a lower bound, so no cool-down ends early: the time that the portal was stopped is unknown.
    """
    later_corrections = Event.objects.filter(
        organisation=OuterRef("organisation"), kind=CLOCK_CORRECTED.name, seq__gt=OuterRef("seq")
    )
    future_events = _get_events().filter(~Exists(later_corrections), time__gt=database_now() + WRITE_TOLERANCE)
    future_events = future_events.filter(recorded_at__gt=now)  # implied, but far cheaper to test
    last_seqs = dict(future_events.values_list("organisation").annotate(Max("seq")))
    latest = max(latest, future_events.aggregate(at=Max("time"))["at"] or latest)
    # What happened before the jump must end up before whatever has happened since.
    later_events = (_get_events(pk).filter(seq=seq + 1).first() for pk, seq in last_seqs.items())
    jumped_at = min([now, *(row.recorded_at - MAX_EVENT_DELAY for row in later_events if row and row.recorded_at)])
    offset = latest - jumped_at

    # When the clock went ahead, it left a gap of at least `offset` in the log. Everything since that gap moves.
    times = [
        time for pk, seq in last_seqs.items() for time in _list_times_since_gap(pk, seq, offset - 2 * MAX_EVENT_DELAY)
    ]
    earliest = min(times, default=latest)
    # A hardware clock that has lost its time jumps backwards too, and must not drag the whole history with it.
    if offset > MAX_PLAUSIBLE_ERROR and (latest - earliest > MAX_PLAUSIBLE_ERROR or now < MIN_PLAUSIBLE_TIME):
        return ClockJump(offset, corrects_history=False)
    past_times = [time for time in times if time <= now + WRITE_TOLERANCE]
    if not past_times:
        return ClockJump(offset)
    # The last few seconds may have been written since the jump, unless the log shows otherwise.
    overlap_end = max(jumped_at - MAX_DETECTION_DELAY, *past_times)
    return ClockJump(offset, overlap=(earliest - min(offset / 2, timedelta(minutes=1)), overlap_end))


def _list_times_since_gap(organisation_id: UUID, last_seq: int, min_gap: timedelta) -> list[datetime]:
    """Return the times of the events up to `last_seq`, latest first, as far back as the first gap."""
    events = _get_events(organisation_id).filter(seq__lte=last_seq).order_by("-seq")
    times: list[datetime] = []
    for time in events.values_list("time", flat=True).iterator():
        if times and times[-1] - time >= min_gap:
            break
        times.append(time)
    return times


def _get_events(organisation_id: UUID | None = None) -> QuerySet[Any]:
    """Return the committed events, with their `time` after any earlier corrections."""
    events = Event.objects.exclude(seq=None).annotate(time=corrected_time("recorded_at"))
    return events.filter(organisation=organisation_id) if organisation_id else events


def reschedule_after_jump(now: datetime) -> None:
    """Repeat the measurements in progress, because the time that they missed is unknown."""
    restart_after_clock_jump(now)
    rechecks.reschedule_after_clock_jump(now)
