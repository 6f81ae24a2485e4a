"""Say what a restore takes away before it is approved, how far Supabase can go back, and which copy is kept."""

from __future__ import annotations

from datetime import UTC, datetime

from apps.providers.adapters.supabase import client, limits
from rollback_portal.sdk.contract import Access, Airlock, Call
from rollback_portal.sdk.shared.database_restores import span

OUTSIDE = (
    "The project cannot be reached while it is restored. Files in Storage, secrets, Edge Functions and the passwords "
    "of roles made by hand are not part of it."
)


def airlock(access: Access, call: Call) -> Airlock:
    """Return what is lost between the wanted moment and now. Raises ProviderError."""
    now = datetime.now(UTC)
    begins = limits.lost_from(access, call)
    refused = [*limits.refusals(access, call), *_state(access)]
    return Airlock(
        loses=f"{_loses(begins, now)} {_window(access)}{OUTSIDE}",
        safety_copy=_copy(call),
        lost_from=begins,
        lost_until=now if begins else None,
        refusals=tuple(refused),
    )


def _loses(begins: datetime | None, now: datetime) -> str:
    what = "Everything that was written to the project's database"
    if begins is None:
        return f"{what} after the chosen moment; Supabase does not tell when that was."
    length = span((now - begins).total_seconds())
    return f"{what} since {limits.shown(begins)}: {length} up to now, and what is written until the restore begins."


def _window(access: Access) -> str:
    found = client.backups(access)
    if not (found.pitr and found.earliest and found.latest):
        return ""
    return f"Supabase can go back to any moment from {limits.shown(found.earliest)} to {limits.shown(found.latest)}. "


def _copy(call: Call) -> str:
    name = call.parameters.get("restore_point")
    if not name:
        return "None by the portal: a person says that a dump was made by hand (supabase db dump) before this step."
    return (
        f"The restore point {name} at Supabase: an earlier step of this run must make it, and without it nothing is "
        "sent. Supabase does not say whether it can still be reached after a restore to an earlier time: make a dump "
        "as well where the data counts."
    )


def _state(access: Access) -> list[str]:
    status = str(client.project(access)["status"])
    if status.startswith("ACTIVE"):
        return []
    return [f"The project is {status}; a restore begins only on a project that is up."]
