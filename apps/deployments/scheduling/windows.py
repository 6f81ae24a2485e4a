"""Release windows: when releases are planned, and what was deployed during them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.accounts.permissions import Actor, Principal
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_name
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Environment, ReleaseWindow
from apps.deployments.services.archive_guard import require_locked_active
from apps.deployments.services.event_names import get_environment_names
from apps.timeline.audit_log import record_event

MAX_WINDOW_DURATION = timedelta(days=7)
MAX_START_OFFSET = timedelta(days=366)  # past or future; anything beyond is a mistyped year
MAX_PAST_WINDOWS = 5
MAX_LISTED_WINDOWS = 50


@dataclass(frozen=True)
class WindowSummary:
    """A release window with the deployments made during it."""

    window: ReleaseWindow
    deployments: Sequence[Deployment]

    @property
    def flags(self) -> list[str]:
        """The feature flags introduced by its deployments."""
        return [flag for deployment in self.deployments for flag in deployment.flags]

    @property
    def migrations(self) -> list[str]:
        """The ids of the migrations shipped with its deployments."""
        return [str(migration["id"]) for deployment in self.deployments for migration in deployment.migrations]


def find_window(deployment: Deployment | None) -> ReleaseWindow | None:
    """Return the window in which a release was deployed, or None. One query."""
    if deployment is None:
        return None
    deployed_at = deployment.deployed_at
    windows = ReleaseWindow.objects.filter(environment_id=deployment.environment_id, cancelled_at=None)
    return windows.filter(starts_at__lte=deployed_at, ends_at__gt=deployed_at).first()


def summarise_window(window: ReleaseWindow) -> WindowSummary:
    """Return a window with the deployments made during it. One query."""
    deployments = Deployment.objects.filter(environment_id=window.environment_id, deployed_at__gte=window.starts_at)
    return WindowSummary(window, list(deployments.filter(deployed_at__lt=window.ends_at).order_by("deployed_at")))


def list_windows(environment: Environment, now: datetime | None = None) -> list[WindowSummary]:
    """Return planned, open and recent windows with their deployments, latest first. Two queries."""
    now = now or timezone.now()
    windows = list(environment.windows.filter(cancelled_at=None).select_related("created_by")[:MAX_LISTED_WINDOWS])
    unfinished = [window for window in windows if window.ends_at > now]
    past = [window for window in windows if window.ends_at <= now]
    listed_windows = unfinished + past[:MAX_PAST_WINDOWS]
    if not listed_windows:
        return []

    earliest_start = min(window.starts_at for window in listed_windows)
    deployments = list(environment.deployments.filter(deployed_at__gte=earliest_start).order_by("deployed_at"))
    summaries = []
    for window in listed_windows:
        in_window = [row for row in deployments if window.starts_at <= row.deployed_at < window.ends_at]
        summaries.append(WindowSummary(window, in_window))
    return summaries


@transaction.atomic
def plan_window(
    environment: Environment, *, by: Actor, name: str, starts_at: datetime, ends_at: datetime
) -> ReleaseWindow:
    """Create a release window.

    Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` if it overlaps another window.
    """
    locked_environment = Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    permissions.may_register(by, environment).raise_if_denied()
    require_locked_active(locked_environment)
    if abs(starts_at - timezone.now()) > MAX_START_OFFSET:
        raise InvalidInputError("The start time must be within one year of today.", field="starts_at")
    if not starts_at < ends_at <= starts_at + MAX_WINDOW_DURATION:
        raise InvalidInputError(
            "The end time must be after the start time, and at most one week later.", field="ends_at"
        )
    overlapping = environment.windows.filter(cancelled_at=None, starts_at__lt=ends_at, ends_at__gt=starts_at).first()
    if overlapping:
        raise ApplicationError(f"This window overlaps “{overlapping.name}”. Nothing was changed.", code="overlaps")

    window = ReleaseWindow.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        starts_at=starts_at,
        ends_at=ends_at,
        name=clean_name(name, "name", limit=120),
        created_by_id=by.pk,
    )
    zone = ZoneInfo(environment.organisation.time_zone)
    since = f"{starts_at.astimezone(zone):%-d %b %Y, %H:%M %Z}"
    until = f"{ends_at.astimezone(zone):%-d %b %Y, %H:%M %Z}"
    names = get_environment_names(window.environment)
    record_event(events.WINDOW_PLANNED, window, by=by, since=since, until=until, window=window.name, **names)
    return window


@transaction.atomic
def cancel_window(window: ReleaseWindow, *, by: Principal) -> ReleaseWindow:
    """Cancel a window; its deployments are unaffected. Idempotent. Raises `ForbiddenError`."""
    rows = ReleaseWindow.objects.select_for_update(of=("self",)).select_related("environment__service")
    window = rows.get(pk=window.pk)
    permissions.may_register(by, window).raise_if_denied()
    if window.cancelled_at is None:
        window.cancelled_at = timezone.now()
        window.save(update_fields=["cancelled_at"])
        record_event(
            events.WINDOW_CANCELLED, window, by=by, window=window.name, **get_environment_names(window.environment)
        )
    return window
