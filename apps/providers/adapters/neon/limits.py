"""What Neon can restore at all: the point that is asked for against the history it keeps and the branch's own rules."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.providers.adapters.neon import client
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.database_restores import span

LSN = re.compile(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}")


ABOUT = timedelta(seconds=60)


@dataclass(frozen=True)
class Point:
    """The point of a branch's history that is asked for: a time in UTC, or a log sequence number."""

    time: datetime | None
    lsn: str = ""

    @property
    def written(self) -> str:
        """The point as people read it."""
        return shown(self.time) if self.time else f"LSN {self.lsn}"

    def body(self, prefix: str) -> dict[str, str]:
        """Return the field that asks for this point, such as source_timestamp."""
        if self.time:
            return {f"{prefix}_timestamp": self.time.isoformat().replace("+00:00", "Z")}
        return {f"{prefix}_lsn": self.lsn}


def point_of(parameters: Mapping[str, Any]) -> Point:
    """Return the point that the parameters name; `point_problem` has found nothing wrong with them."""
    found = moment(parameters["time"]) if parameters.get("time") else None
    return Point(found.astimezone(UTC) if found else None, str(parameters.get("lsn") or "").strip())


def is_point(parameters: Mapping[str, Any]) -> bool:
    """Say whether the parameters name a point at all."""
    return bool(parameters.get("time") or parameters.get("lsn"))


def point_problem(parameters: Mapping[str, Any]) -> str:
    """Return why the parameters name no point, or an empty text."""
    lsn = str(parameters.get("lsn") or "").strip()
    if bool(parameters.get("time")) is bool(lsn):
        return "Give either “time” or “lsn”: the point of the branch's history to go back to."
    if lsn and not LSN.fullmatch(lsn):
        return f"“{quoted(lsn)}” is not a log sequence number such as 0/1DE2850."
    return ""


def shown(at: datetime) -> str:
    """Return a moment as people read it."""
    return at.strftime("%Y-%m-%d %H:%M:%S UTC")


def oldest(project: Mapping[str, Any], branch: Mapping[str, Any], now: datetime) -> datetime:
    """Return the earliest moment that the branch can be restored to. Raises ProviderError.

    Neon keeps `history_retention_seconds` of changes, and a branch has none from before it was made. Whether a restore
    counts as making it anew is not documented: then Neon itself tells what it has.
    """
    seconds = dig(project, "history_retention_seconds")
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise ProviderError("Neon does not tell how long it keeps the project's history.")
    begins = now - timedelta(seconds=seconds)
    made, reset = client.at(dig(branch, "created_at")), client.at(dig(branch, "last_reset_at"))
    by_the_restore = made and reset and abs(made - reset) < ABOUT
    return max(begins, made) if made and not by_the_restore else begins


def outside_window(access: Access, branch: Mapping[str, Any], point: Point, now: datetime) -> list[str]:
    """Return why Neon cannot go back to the point; nothing for an LSN, whose time only Neon knows."""
    if point.time is None:
        return []
    if point.time > now:
        return [f"{point.written} has not come yet."]
    project = client.project(access)
    begins = oldest(project, branch, now)
    if point.time >= begins:
        return []
    kept = span(float(project["history_retention_seconds"]))
    return [
        f"{point.written} is outside of what Neon can go back to: the project keeps {kept} of history, so "
        f"{branch['name']} can be restored to {shown(begins)} or later. What a restore kept goes back further: "
        "“restore_preserved” takes a time too."
    ]


def restricted(branch: Mapping[str, Any]) -> list[str]:
    """Return why Neon does not let this branch be restored, in its own words."""
    rules = dig(branch, "restricted_actions")
    found = [one for one in rules if dig(one, "name") == "restore"] if isinstance(rules, list) else []
    said = [quoted(dig(one, "reason")) or "without a reason" for one in found]
    return [f"Neon does not let {branch['name']} be restored: “{reason}”." for reason in said]
