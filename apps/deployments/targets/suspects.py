"""Which release may have caused the issue: the ones that went out shortly before it began come first."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db.models import Case, When
from django.db.models.functions import Coalesce

from apps.deployments.models import Deployment, Environment
from apps.deployments.production.live_release import HOST

SHOWN = 5
LONG_AGO = timedelta(days=7)
CLOCKS_DIFFER = timedelta(minutes=15)  # a start that somebody estimated may lie before the release that caused it


@dataclass(frozen=True)
class Suspect:
    """A release and why it is suspected, by when it last went live.

    `seconds_before` is negative when that was after the issue began.
    """

    deployment: Deployment
    seconds_before: float
    why: str
    is_stuck: bool = False


def suspects(environment: Environment, started_at: datetime) -> list[Suspect]:
    """Return the releases that may have caused an issue that began at `started_at`, the likeliest first.

    The last release before the issue is always there, however old; releases after it come last. A stuck rollout
    comes first.
    """
    latest = started_at + CLOCKS_DIFFER
    first = Coalesce("served_at", "deployed_at")  # what went live again since is judged by its first time
    again = When(went_live_at__lte=latest, then="went_live_at")
    rows = environment.deployments.annotate(live_at=Case(again, default=first))
    if environment.live_by == HOST:
        rows = rows.exclude(served_at=None)  # built and never served, it broke nothing
    newest = list(rows.filter(live_at__lte=latest).order_by("-live_at", "-pk")[: SHOWN * 2])
    earlier = [row for row in newest if row.live_at <= started_at]
    later = [row for row in reversed(newest) if row.live_at > started_at]
    recent = [row for row in earlier[1:] if started_at - row.live_at < LONG_AGO]
    stuck = suspected_rollout(environment, started_at)
    ranked = [_suspect(row, started_at) for row in (*earlier[:1], *recent, *later) if row != stuck]
    if stuck:
        why = f"The rollout of {stuck.version} is stuck. {environment.stuck_reason}"
        ranked.insert(0, Suspect(stuck, (started_at - stuck.deployed_at).total_seconds(), why, is_stuck=True))
    return ranked[:SHOWN]


def suspected_rollout(environment: Environment, started_at: datetime | None) -> Deployment | None:
    """Return the stuck upgrade, unless it began well after the issue: then it is an attempted fix, not the cause."""
    stuck = environment.stuck_upgrade
    return stuck if stuck and (started_at is None or stuck.deployed_at <= started_at + CLOCKS_DIFFER) else None


def span(seconds: float) -> str:
    """Return a length of time in words with two units at most: 3 min 40 s, 2 h 05 min, 4 days."""
    whole = int(abs(seconds))
    if whole < 60:
        return f"{whole} s"
    if whole < 3600:
        return f"{whole // 60} min {whole % 60:02d} s" if whole % 60 else f"{whole // 60} min"
    if whole < 48 * 3600:
        return f"{whole // 3600} h {whole % 3600 // 60:02d} min"
    return f"{whole // 86_400} days"


def changes_of(deployment: Deployment) -> str:
    """Return in words what the release brought besides code: 2 flags, 1 migration …; empty for nothing."""
    counts = ((len(deployment.flags), "flag"), (len(deployment.migrations), "migration"),
              (len(deployment.env_changes), "changed variable"))  # fmt: skip
    said = [f"{count} {word}{'' if count == 1 else 's'}" for count, word in counts if count]
    return said[0] if len(said) == 1 else " and ".join((", ".join(said[:-1]), said[-1])) if said else ""


def _suspect(deployment: Any, started_at: datetime) -> Suspect:
    seconds = (started_at - deployment.live_at).total_seconds()
    changes = changes_of(deployment)
    brought = f" It brought {changes}." if changes else ""
    if seconds >= 0:
        why = f"The issue began {span(seconds)} after {deployment.version} went live.{brought}"
    else:
        why = (
            f"{deployment.version} went live {span(seconds)} after the issue began, "
            f"so it is a suspect only if that time is not exact.{brought}"
        )
    return Suspect(deployment, seconds, why)
