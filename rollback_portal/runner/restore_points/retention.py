"""Decides which dumps remain after a capture."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from rollback_portal.runner.restore_points.records import StoredPoint

MAX_RECENT_STATES = 3
MAX_EARLIEST_RELEASES, MAX_LONGEST_RUNNING_RELEASES = 2, 3


def select_retained(dumps: Sequence[StoredPoint], good_release: str, planned_ids: Collection[str]) -> set[str]:
    """Return the IDs to keep, given the dumps from oldest to newest.

    The portal may be down or behind, so any release since `good_release` can be the last good one. Of those, the
    earliest and the longest running are treated as good. A series of quick attempts at a fix displaces neither.
    """
    newest_by_state = {(dump.release, dump.schema_digest): dump for dump in dumps}
    retained = [dump for dump in dumps if dump in newest_by_state.values()][-MAX_RECENT_STATES:]

    releases = [dump.release for dump in dumps]
    first_index = releases.index(good_release) if good_release and good_release in releases else 0
    candidates = [
        release for release in dict.fromkeys(releases[first_index:]) if release != good_release or not release
    ]
    live_seconds = {name: max(dump.live_seconds for dump in dumps if dump.release == name) for name in candidates}
    longest_running = sorted(candidates, key=lambda release: -live_seconds[release])[:MAX_LONGEST_RUNNING_RELEASES]
    for release in {good_release, *candidates[:MAX_EARLIEST_RELEASES], *longest_running}.intersection(releases):
        first, *_ = own_dumps = [dump for dump in dumps if dump.release == release]
        # After a migration has failed halfway, the newest dump with the first one's schema loses the least.
        retained += [first, own_dumps[-1], newest_by_state[release, first.schema_digest]]
    return {dump.id for dump in dumps if dump in retained or dump.id in planned_ids}
