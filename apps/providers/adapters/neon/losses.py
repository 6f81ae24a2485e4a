"""Say what a restore takes away before it is approved, and under which name the state before it is kept."""

from __future__ import annotations

from datetime import UTC, datetime

from apps.providers.adapters.neon import changes, client, limits, snapshots
from apps.providers.adapters.neon.client import Record
from rollback_portal.sdk.contract import Access, Airlock, Call
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.database_restores import span


def airlock(access: Access, call: Call) -> Airlock:
    """Return what is lost between the wanted point and now. Raises ProviderError."""
    now = datetime.now(UTC)
    listed = client.branches(access)
    branch = client.target(access, listed)
    if call.action == "restore_snapshot":
        found = snapshots.named(client.snapshots(access), call.parameters["snapshot"])
        begins = snapshots.taken_at(found[0]) if len(found) == 1 else None
    else:
        begins = _begins(call, branch, listed)
    copy = (
        f"Neon keeps the branch as it is now, in the same project, under a name that begins with "
        f"“{branch['name']}-before-”; the restore itself makes it. It counts against the plan's branches and storage."
    )
    return Airlock(
        loses=_loses(call, branch, begins, now),
        safety_copy=copy,
        lost_from=begins,
        lost_until=now if begins else None,
        refusals=tuple(changes.refusals(access, call, branch, listed)),
    )


def _begins(call: Call, branch: Record, listed: list[Record]) -> datetime | None:
    """Return since when what was written is lost: the wanted time, or when the branch and the other one parted."""
    if limits.is_point(call.parameters):
        return limits.point_of(call.parameters).time
    source = client.named(listed, call.parameters["preserved"])
    made = client.at(dig(source, "parent_timestamp") or dig(source, "created_at")) if source else None
    if dig(source, "parent_id") == branch["id"]:
        return made  # a copy of this very branch
    return client.at(dig(branch, "last_reset_at")) or made


def _loses(call: Call, branch: Record, begins: datetime | None, now: datetime) -> str:
    what = f"Everything that was written to the branch {branch['name']}, in all of its databases,"
    if begins:
        length = span((now - begins).total_seconds())
        return f"{what} since {limits.shown(begins)}: {length} up to now, and what is written until it begins."
    if limits.is_point(call.parameters):
        return f"{what} after LSN {limits.point_of(call.parameters).lsn}; Neon does not tell which time that was."
    return f"{what} that is not in {call.parameters.get('preserved') or call.parameters['snapshot']}."
