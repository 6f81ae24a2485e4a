"""Put a snapshot in the branch's place, in two requests: Neon makes a branch of it, which then takes over.

The branch that was there stays, under the name by which every restore of a step is found. The new one has an id of its
own; `protocol.target` follows it.
"""

from __future__ import annotations

from datetime import UTC, datetime

from apps.providers.adapters.neon import client, outcomes, progress
from apps.providers.adapters.neon.client import API, Record
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.contract import Access, Call, Outcome, OutcomeKind, Sending
from rollback_portal.sdk.outcomes import dig, later, quoted, refused
from rollback_portal.sdk.shared.database_restores import beforehand

MADE_SECONDS = 2.0


def put_in_place(access: Access, call: Call, sending: Sending, branch: Record, listed: list[Record]) -> Outcome:
    """Make a branch of the snapshot; where this step has made it before, let it take the place of the one there."""
    if made := progress.ending_in(listed, f"-from-{progress.suffix(sending)}"):
        return _take_over(access, sending, branch, made)
    there, wanted = beforehand(lambda: client.snapshots(access)), call.parameters["snapshot"]
    if reasons := problem(there, wanted):
        return refused(f"{' '.join(reasons)} Nothing was sent.")
    (found,) = named(there, wanted)
    name = progress.snapshot_name(branch, sending)
    path = f"{client.snapshot_path(access, found)}/restore"
    body = {"name": name, "target_branch_id": branch["id"], "finalize_restore": False}
    answer = API.change(access, sending, "POST", path, body=body)
    doing = f"make a branch of the snapshot {shown(found)}"
    text = f"Neon began to make {name} of the snapshot; the next request puts it in the place of {branch['name']}."
    ended = outcomes.outcome(answer, doing, API.said(access, answer), text, ("branch", ""))
    return later(text, answer, MADE_SECONDS) if ended.kind is OutcomeKind.SUCCEEDED else ended


def named(listed: list[Record], wanted: str) -> list[Record]:
    """Return the snapshot with that id, or all with that name."""
    return [one for one in listed if dig(one, "id") == wanted] or [one for one in listed if dig(one, "name") == wanted]


def problem(listed: list[Record], wanted: str) -> list[str]:
    """Return why it is not clear which snapshot is meant."""
    found = named(listed, wanted)
    if len(found) > 1:
        which = ", ".join(f"{quoted(dig(one, 'id'))} of {_when(one)}" for one in found)
        return [f"Neon has {len(found)} snapshots called “{quoted(wanted)}”. Name one by its id: {which}."]
    return [] if found else [f"Neon shows no snapshot “{quoted(wanted)}” in this project."]


def taken_at(snapshot: Record) -> datetime | None:
    """Return the moment whose data the snapshot holds."""
    return client.at(dig(snapshot, "timestamp")) or client.at(dig(snapshot, "created_at"))


def backups(access: Access) -> list[Backup]:
    """Return the snapshots that can be restored, newest first. Raises ProviderError."""
    found = [(taken_at(one), one) for one in client.snapshots(access)]
    listed = [Backup(str(dig(one, "id")), at, quoted(dig(one, "name"))) for at, one in found if at]
    return sorted(listed, key=lambda one: one.made_at, reverse=True)


def shown(snapshot: Record) -> str:
    """Return a snapshot as people read it."""
    return f"“{quoted(dig(snapshot, 'name'))}” of {_when(snapshot)}"


def _when(snapshot: Record) -> str:
    at = taken_at(snapshot)
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC" if at else "an unknown time"


def _take_over(access: Access, sending: Sending, branch: Record, made: Record) -> Outcome:
    kept = progress.kept_name(branch, sending)
    path = f"{client.branch_path(access, made)}/finalize_restore"
    answer = API.change(access, sending, "POST", path, body={"name": kept})
    text = f"Neon puts the snapshot in the place of {branch['name']}; the state before it is kept as {kept}."
    doing = f"put the snapshot in the place of {branch['name']}"
    return outcomes.outcome(answer, doing, API.said(access, answer), text, ("operations", ""), kept=kept)
