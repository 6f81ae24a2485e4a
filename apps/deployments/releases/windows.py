"""Release windows: when releases are planned to go out, and what went out in them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.deployments import events, permissions, validation
from apps.deployments.models import Deployment, Environment, ReleaseWindow
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

LONGEST = timedelta(days=7)
FARTHEST = timedelta(days=366)  # before now or ahead; beyond it a year was mistyped
SHOWN = 5  # windows that are over


@dataclass(frozen=True)
class Held:
    """A window with what was deployed in it."""

    window: ReleaseWindow
    deployments: Sequence[Deployment]

    @property
    def flags(self) -> list[str]:
        """The flags that its releases brought."""
        return [flag for one in self.deployments for flag in one.flags]

    @property
    def migrations(self) -> list[str]:
        """The changes of databases that came with its releases."""
        return [str(change["id"]) for one in self.deployments for change in one.migrations]


def window_of(deployment: Deployment | None) -> ReleaseWindow | None:
    """Return the window in which a release went out, or None. One query."""
    if deployment is None:
        return None
    at = deployment.deployed_at
    rows = ReleaseWindow.objects.filter(environment_id=deployment.environment_id, cancelled_at=None)
    return rows.filter(starts_at__lte=at, ends_at__gt=at).first()


def held(window: ReleaseWindow) -> Held:
    """Return one window with what went out in it. One query."""
    rows = Deployment.objects.filter(environment_id=window.environment_id, deployed_at__gte=window.starts_at)
    return Held(window, list(rows.filter(deployed_at__lt=window.ends_at).order_by("deployed_at")))


def windows_of(environment: Environment, now: datetime | None = None) -> list[Held]:
    """Return the windows that are planned or open, and the last ones, newest first, with what went out. Two queries."""
    now = now or timezone.now()
    rows = list(environment.windows.filter(cancelled_at=None).select_related("created_by")[:50])
    shown = [one for one in rows if one.ends_at > now] + [one for one in rows if one.ends_at <= now][:SHOWN]
    if not shown:
        return []
    since = min(one.starts_at for one in shown)
    deployed = list(environment.deployments.filter(deployed_at__gte=since).order_by("deployed_at"))
    return [Held(one, [each for each in deployed if one.starts_at <= each.deployed_at < one.ends_at]) for one in shown]


@transaction.atomic
def plan_window(
    environment: Environment, *, by: Any, name: str, starts_at: datetime, ends_at: datetime
) -> ReleaseWindow:
    """Plan when releases go out. Raises Forbidden, Unacceptable, or Refused where another window is open then."""
    Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    permissions.may_register(by, environment).or_refuse()
    if abs(starts_at - timezone.now()) > FARTHEST:
        raise Unacceptable("That is more than a year away.", field="starts_at")
    if not starts_at < ends_at <= starts_at + LONGEST:
        raise Unacceptable("A window ends after it begins, at most a week later.", field="ends_at")
    there = environment.windows.filter(cancelled_at=None, starts_at__lt=ends_at, ends_at__gt=starts_at).first()
    if there:
        raise Refused(f"“{there.name}” is planned for that time already. Nothing was changed.", code="overlaps")
    window = ReleaseWindow.objects.create(
        organisation_id=environment.organisation_id, environment=environment, starts_at=starts_at, ends_at=ends_at,
        name=validation.name(name, "name", limit=120), created_by_id=by.pk,
    )  # fmt: skip
    zone = ZoneInfo(environment.organisation.time_zone)
    since, until = (f"{each.astimezone(zone):%-d %b, %H:%M %Z}" for each in (starts_at, ends_at))
    record(events.WINDOW_PLANNED, window, by=by, since=since, until=until, **_names(window))
    return window


@transaction.atomic
def cancel_window(window: ReleaseWindow, *, by: Any) -> ReleaseWindow:
    """Take a window back; what went out stays on record. Twice changes nothing. Raises Forbidden."""
    rows = ReleaseWindow.objects.select_for_update(of=("self",)).select_related("environment__service")
    window = rows.get(pk=window.pk)
    permissions.may_register(by, window).or_refuse()
    if window.cancelled_at is None:
        window.cancelled_at = timezone.now()
        window.save(update_fields=["cancelled_at"])
        record(events.WINDOW_CANCELLED, window, by=by, **_names(window))
    return window


def _names(window: ReleaseWindow) -> dict[str, Any]:
    environment = window.environment
    return {"window": window.name, "environment": environment.name, "service": environment.service.name}
