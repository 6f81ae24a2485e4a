"""What can be restored at all: the window of the project's backups, and the copy that must be there before."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.providers.adapters.supabase import client
from apps.providers.adapters.supabase.client import Backups
from rollback_portal.sdk.contract import Access, Call, ProviderError, Sending
from rollback_portal.sdk.declarations import moment

LONGEST_NAME = 20  # of a restore point, says the API's description
OF_THE_RUN = 6  # letters of it that belong to the run
CLOCKS_APART = timedelta(minutes=1)
STUCK_MINUTES = 30  # from when on Supabase's own pages offer their support for a project that is being restored
ASK = f"If it stays so for more than {STUCK_MINUTES} minutes, ask Supabase ({client.SUPPORT})."


def shown(at: datetime) -> str:
    """Return a moment as people read it."""
    return at.strftime("%Y-%m-%d %H:%M:%S UTC")


def wanted_time(parameters: Mapping[str, Any]) -> datetime:
    """Return the wanted time in UTC, to the second, as Supabase takes it."""
    found = moment(str(parameters["time"]))
    assert found is not None  # the parameter's kind has been checked
    return found.astimezone(UTC).replace(microsecond=0)


def of_time(found: Backups, wanted: datetime) -> list[str]:
    """Return why the project cannot be restored to a time."""
    if not found.pitr:
        return [
            "Point-in-time recovery is not on for this project: it is an add-on of the paid plans. Restore one of "
            "the daily backups with “restore_backup” instead."
        ]
    if found.earliest is None or found.latest is None:
        return ["Supabase does not tell from when to when this project can be restored; ask it before you go on."]
    if found.earliest <= wanted <= found.latest:
        return []
    return [
        f"{shown(wanted)} is outside of what Supabase can restore just now: from {shown(found.earliest)} to "
        f"{shown(found.latest)}."
    ]


def of_backup(found: Backups, number: Any) -> list[str]:
    """Return why the project cannot be restored to one backup."""
    backup = next((one for one in found.listed if one.number == number), None)
    if backup is None:
        known = ", ".join(str(one.number) for one in found.listed if one.number is not None)
        return [f"Supabase lists no backup {number}. " + (f"It lists: {known}." if known else "It lists none.")]
    if backup.status != "COMPLETED":
        return [f"The backup {number} is {backup.status}, not COMPLETED."]
    return [] if backup.physical else [f"The backup {number} is no physical one; restore it in Supabase's own pages."]


def refusals(access: Access, call: Call) -> list[str]:
    """Return why what is to be restored cannot be. Raises ProviderError."""
    if call.action == "restore_to_point":
        point = client.point(access, call.parameters["name"])
        if point is None:
            return [f"Supabase knows no restore point “{call.parameters['name']}” of this project."]
        return [] if point.status == "AVAILABLE" else [f"The restore point {point.name} is {point.status}."]
    found = client.backups(access)
    if call.action == "restore_backup":
        return of_backup(found, call.parameters["backup"])
    return of_time(found, wanted_time(call.parameters))


def copy_problem(parameters: Mapping[str, Any]) -> str:
    """Return why the parameters do not say which copy is kept first, or an empty text."""
    name = str(parameters.get("restore_point") or "").strip()
    if bool(name) is bool(parameters.get("copy_made_by_hand")):
        return (
            "Say which copy is kept first: the name of a “restore_point” that an earlier step makes, or "
            "“copy_made_by_hand”: true where a person has made a dump."
        )
    return name_problem(name) if name else ""


def name_problem(name: str) -> str:
    """Return why a restore point cannot have that name, or an empty text."""
    if name != name.strip() or not name or len(name) > LONGEST_NAME or not name.isprintable():
        return f"“{name[:60]}” cannot name a restore point: give 1 to {LONGEST_NAME} characters."
    return ""


def own_name(name: str, sending: Sending | None) -> str:
    """Return what the restore point of that name is called that this run makes: each run has its own."""
    if not (sending and sending.run):
        return name
    return f"{name[: LONGEST_NAME - OF_THE_RUN - 1]}-{sending.run[:OF_THE_RUN]}"


def missing_copy(access: Access, parameters: Mapping[str, Any], sending: Sending) -> str:
    """Return why the copy that must be there before a restore is not, or an empty text. Raises ProviderError."""
    if not parameters.get("restore_point"):
        return ""
    name = own_name(str(parameters["restore_point"]), sending)
    point = client.point(access, name)
    if point is None:
        return f"The restore point {name} is not there. Make it first with “create_restore_point”."
    if point.status != "AVAILABLE":
        return f"The restore point {name} is {point.status}, not AVAILABLE."
    return ""


def lost_from(access: Access, call: Call) -> datetime | None:
    """Return the moment after which everything is lost, or None where Supabase does not tell. Raises ProviderError."""
    if call.action == "restore_to_time":
        return wanted_time(call.parameters)
    if call.action == "restore_to_point":
        point = client.point(access, call.parameters["name"])
        return point.made if point else None
    listed = client.backups(access).listed
    return next((one.made for one in listed if one.number == call.parameters["backup"]), None)


def not_before(access: Access, call: Call, sending: Sending) -> datetime | None:
    """Return a moment that Postgres must have been started after, if the restore has been done; None where unknown.

    It was ordered by this run, so a start from before the run is none of its own.
    """
    began = sending.run_began - CLOCKS_APART if sending.run_began else None
    try:
        name = str(call.parameters.get("restore_point") or "")
        point = client.point(access, own_name(name, sending)) if name else None
        known = [began, point.made if point else None, lost_from(access, call)]
    except ProviderError:
        return began  # the rest only adds to what the status says
    return max((at for at in known if at), default=None)
