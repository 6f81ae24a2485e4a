"""What may be said of what serves an environment: which release, whose word that is, and how old. Reads only."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.utils import timezone
from django.utils.dateparse import parse_datetime

from apps.deployments.models import Deployment, Environment
from apps.deployments.production.live_release import ADDRESS, HOST, REGISTRATION, RUN
from apps.deployments.production.live_sync import is_named
from apps.timeline.clock import is_recent

CURRENT = timedelta(minutes=1)  # an older word is told with its age, and not as what is so now
FOLLOWS = timedelta(minutes=1)  # after a change some servers may still answer with the release before


@dataclass(frozen=True)
class Statement:
    """`release` serves the environment according to `witness`, who last said so at `seen_at`.

    `is_current`: somebody has seen it within the last minute. `percent` is its share while it gets only a part of the
    visitors. `doubts` are sentences about what speaks against it, or why nobody can tell.
    """

    release: Deployment | None
    since: datetime | None
    witness: str
    seen_at: datetime | None
    is_current: bool
    percent: float | None
    doubts: tuple[str, ...]

    def as_json(self) -> dict[str, Any]:
        """Return whose word it is, for programs."""
        return {"witness": self.witness, "seen_at": self.seen_at, "is_current": self.is_current,
                "percent": self.percent, "doubts": list(self.doubts)}  # fmt: skip


def state(environment: Environment, now: datetime | None = None) -> Statement:
    """Return what may be said of an environment whose `live` is read. No query."""
    now, said, live = now or timezone.now(), environment.host_says, environment.live
    host = str(said.get("host") or "The host")
    witnesses = {HOST: host, ADDRESS: "the public address", RUN: "the last rollback", REGISTRATION: "its registration"}
    seen_at = environment.live_seen_at
    shares = said.get("shares") or {}
    percent = shares.get(live.reference) if live else None
    return Statement(
        release=live,
        since=environment.live_since,
        witness=witnesses.get(environment.live_by, "") if live else "",
        seen_at=seen_at,
        is_current=bool(seen_at and environment.live_by != REGISTRATION and is_recent(seen_at, now, CURRENT)),
        percent=percent if percent != 100 else None,
        doubts=tuple(_doubts(environment, host, now)),
    )


def _doubts(environment: Environment, host: str, now: datetime) -> list[str]:
    said, live = environment.host_says, environment.live
    found = []
    if said.get("problem"):
        found.append(f"{host} could not be asked: {said['problem']}")
    elif said and not said.get("live") and len(set((said.get("addresses") or {}).values())) > 1:
        found.append(f"At {host} the public addresses lead to different releases.")
    elif said and not said.get("live"):
        found.append(f"{host} does not say what is live.")
    told = environment.address_says
    heard_at = parse_datetime(told["at"]) if told.get("version") else None
    moved = environment.live_since is None or not is_recent(environment.live_since, now, FOLLOWS)
    if live and heard_at and moved and is_recent(heard_at, now, CURRENT) and not is_named(live, told["version"]):
        found.append(f"The public address answers with {told['version']}, not with {live.version}.")
    return found
