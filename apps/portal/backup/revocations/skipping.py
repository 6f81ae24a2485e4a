"""The time from which a restore leaves changes out, so that it can undo a takeover or a mistake."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from apps.core.local_times import resolve_local_time
from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import is_time_of_day, parse_timestamp
from apps.core.parsing.durations import parse_duration
from apps.core.parsing.whitespace import excerpt, normalise_whitespace
from apps.portal.backup.revocations.snapshot import Snapshot


def format_time(moment: datetime) -> str:
    """Format a time as `parse_skip_time` reads it. It is rounded down, so passing a change's time skips that change."""
    return f"{moment.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"


def parse_skip_time(text: str, backup_made_at: datetime, now: datetime) -> datetime:
    """Parse a timestamp, a time of day or "2h ago". Raises ParseError unless it is between the backup and `now`."""
    text = normalise_whitespace(text)
    try:
        moment = _parse_time(text, now)
    except OverflowError:
        raise ParseError(f"“{excerpt(text)}” is out of range. Enter a time after the backup.") from None
    if moment > now:
        raise ParseError(
            f"{format_time(moment)} is in the future, so nothing would be skipped. It is now {format_time(now)}. Check "
            "the date and the time zone."
        )
    if moment < backup_made_at.replace(microsecond=0):
        raise ParseError(
            f"{format_time(moment)} is before the backup of {format_time(backup_made_at)}, which therefore contains "
            "changes since then. Restore an older backup, or use --skip-later-changes instead."
        )
    return max(moment, backup_made_at)


def _parse_time(text: str, now: datetime) -> datetime:
    if text.lower().endswith(" ago"):
        duration = text[: -len(" ago")]
        if duration.isdecimal():
            raise ParseError(f"“{excerpt(text)}” has no unit. Enter a time such as “90 minutes ago” or “2h ago”.")
        return now - timedelta(seconds=parse_duration("seconds", duration))

    has_date = not is_time_of_day(text)
    typed = parse_timestamp(text if has_date else f"{now:%Y-%m-%d} {text}")
    zone, local_time = typed.tzinfo, typed.replace(tzinfo=None)
    if zone is None:  # a guess that is hours late would keep an intruder's changes
        raise ParseError(
            f"“{excerpt(text)}” has no time zone. Pages show local times, and this command shows UTC. Add the zone, as "
            f"in “{local_time:%Y-%m-%d %H:%M:%S} UTC” or “{local_time:%Y-%m-%d %H:%M:%S} Europe/Berlin”."
        )
    if not has_date:  # its most recent occurrence
        local_now = now.astimezone(zone).replace(tzinfo=None)
        local_time = datetime.combine(local_now.date(), local_time.time())
        if local_time > local_now:
            local_time -= timedelta(days=1)
    moment, dst_note = resolve_local_time(local_time, zone, now)
    if dst_note:
        raise ParseError(
            f"“{excerpt(text)}” occurs twice or not at all, because of daylight saving time. Enter it in UTC, or with "
            "an offset such as +02:00."
        )
    return moment


def get_skipped_since(snapshots: Sequence[Snapshot]) -> datetime | None:
    """Return the time from which the present restore skips changes, if it does."""
    times = [snapshot.skipped_since for snapshot in snapshots if snapshot.skipped_since and not snapshot.is_redacted]
    return min(times, default=None)


def describe_earlier_skips(snapshots: Sequence[Snapshot]) -> list[str]:
    """Describe what earlier restores left out, and warn if the backup itself brings some of it back."""
    notices = []
    present_since = get_skipped_since(snapshots)
    for snapshot in snapshots:
        since, backup_made_at = snapshot.skipped_since, snapshot.backup_made_at
        if since and since < backup_made_at:
            notices.append(
                f"An earlier restore skipped the changes made since {format_time(since)}, but the backup of "
                f"{format_time(backup_made_at)} contains those made before it. To undo them, restore an older backup "
                "with --skip-changes-since."
            )
        elif since and since != present_since:
            notices.append(f"An earlier restore skipped the changes made since {format_time(since)}.")
    return list(dict.fromkeys(notices))
