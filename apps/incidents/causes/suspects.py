"""Ranks the releases that may have caused an issue; those deployed shortly before it come first."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import Case, F, Value, When
from django.db.models.functions import Coalesce, Least

from apps.deployments.models import SOURCE_HOST, Deployment, Environment
from rollback_portal.sdk.durations import format_duration
from rollback_portal.text import format_count

MAX_SUSPECTS = 5
MAX_SUSPECT_AGE = timedelta(days=7)
START_TIME_TOLERANCE = timedelta(minutes=15)  # an estimated start may precede the release that caused it
LIVE, DEPLOYED, FIRST_SEEN = "live", "deployed", "first seen"


@dataclass(frozen=True)
class GoLive:
    """When a release went live. `label` says what `at` is: "live", "deployed" (an estimate) or "first seen"."""

    at: datetime
    label: str

    @property
    def is_known(self) -> bool:
        """False if all that is known is that the release was already live at `at`."""
        return self.label != FIRST_SEEN


@dataclass(frozen=True)
class Suspect:
    """A suspected release and the reason, based on when it last went live."""

    deployment: Deployment
    go_live: GoLive
    reason: str


def get_go_live(deployment: Deployment, started_at: datetime) -> GoLive:
    """Return the go-live time to display for a release suspected of causing an issue that began at `started_at`.

    A release can go live more than once. Use the latest time that is not too late to have caused the issue.
    """
    if first_seen_at := deployment.already_live_at:
        # It went live before monitoring began, so use the earliest time that is known for it.
        if deployment.deployed_at < first_seen_at:
            return GoLive(deployment.deployed_at, DEPLOYED)
        return GoLive(first_seen_at, FIRST_SEEN)
    latest_go_live = deployment.went_live_at
    if latest_go_live and latest_go_live <= started_at + START_TIME_TOLERANCE:
        return GoLive(latest_go_live, LIVE)
    if latest_go_live and latest_go_live != deployment.served_at:  # it has gone live again since
        earlier_periods = deployment.live_periods.filter(started_at__lte=started_at + START_TIME_TOLERANCE)
        if period := earlier_periods.order_by("-started_at").first():
            return GoLive(period.started_at, LIVE)
    if first_go_live := deployment.served_at:
        return GoLive(first_go_live, LIVE)
    return GoLive(deployment.deployed_at, DEPLOYED)  # never observed live


def _build_live_at(started_at: datetime, cutoff: datetime) -> Case:
    """Return an SQL expression for the go-live time by which to rank suspects for an issue that began at `started_at`.

    `cutoff` is the latest go-live that could have caused the issue.
    """
    # A release that was live before monitoring began may have no earlier date. Assume that it preceded the issue.
    assumed_go_live = When(deployed_at__gte=F("already_live_at"), then=Least("already_live_at", Value(started_at)))
    latest_go_live = When(went_live_at__lte=cutoff, then="went_live_at")
    first_go_live_or_deployment = Coalesce("served_at", "deployed_at")
    return Case(assumed_go_live, latest_go_live, default=first_go_live_or_deployment)


def list_suspects(environment: Environment, started_at: datetime) -> list[Suspect]:
    """Return the releases that may have caused an issue that began at `started_at`, the likeliest first."""
    deployments = _list_releases_around(environment, started_at)
    stuck_release = suspected_rollout(environment, started_at)
    ranked = [_build_suspect(deployment, started_at) for deployment in deployments if deployment != stuck_release]
    if stuck_release:  # a new release that is failing to roll out ranks first
        reason = f"The rollout of {stuck_release.version} is stuck. {environment.stuck_reason}"
        ranked.insert(0, Suspect(stuck_release, GoLive(stuck_release.deployed_at, DEPLOYED), reason))
    return ranked[:MAX_SUSPECTS]


def _list_releases_around(environment: Environment, started_at: datetime) -> Sequence[Deployment]:
    """Return the releases that went live shortly before an issue began, then those just after, the nearest first.

    The later ones are included because the issue's start time may be inaccurate.
    """
    cutoff = started_at + START_TIME_TOLERANCE
    candidates = environment.deployments.exclude(confirmed=False)  # False: the hosting provider does not know of it
    deployments = candidates.annotate(live_at=_build_live_at(started_at, cutoff))
    if environment.live_source == SOURCE_HOST:
        # The hosting provider reports what goes live, so a build without `served_at` never served and broke nothing.
        deployments = deployments.exclude(served_at=None)
    fetch_limit = MAX_SUSPECTS * 2  # allows for releases on both sides of the start time
    newest_first = list(deployments.filter(live_at__lte=cutoff).order_by("-live_at", "-pk")[:fetch_limit])

    before_issue = [deployment for deployment in newest_first if deployment.live_at <= started_at]
    shortly_after = [deployment for deployment in reversed(newest_first) if deployment.live_at > started_at]
    shortly_before = [deployment for deployment in before_issue if started_at - deployment.live_at < MAX_SUSPECT_AGE]
    if not shortly_before:
        shortly_before = before_issue[:1]  # the last release before the issue, however old
    return shortly_before + shortly_after


def suspected_rollout(environment: Environment, started_at: datetime | None) -> Deployment | None:
    """Return the new release that is failing to replace the live one, unless it was deployed after the issue began."""
    stuck_release = environment.stuck_upgrade
    if stuck_release is None:
        return None
    if started_at is None:  # without a start time, it cannot be ruled out
        return stuck_release
    is_attempted_fix = stuck_release.deployed_at > started_at + START_TIME_TOLERANCE
    return None if is_attempted_fix else stuck_release


def describe_changes(deployment: Deployment) -> str:
    """Describe a release's non-code changes, such as "2 flags and 1 migration". Return "" if it has none."""
    counts = (
        (len(deployment.flags), "flag"),
        (len(deployment.migrations), "migration"),
        (len(deployment.env_changes), "changed variable"),
    )
    phrases = [format_count(count, noun) for count, noun in counts if count]
    if not phrases:
        return ""
    *leading, last = phrases
    return f"{', '.join(leading)} and {last}" if leading else last


def _build_suspect(deployment: Deployment, started_at: datetime) -> Suspect:
    """Return the suspect, with a sentence that relates its go-live time to the start of the issue."""
    go_live = get_go_live(deployment, started_at)
    version = deployment.version
    seconds = (started_at - go_live.at).total_seconds()
    event = "went live" if go_live.label == LIVE else "was deployed"
    if not go_live.is_known:
        reason = f"{version} was already live when monitoring began, so it is unknown when it went live."
    elif seconds >= 0:
        reason = f"The issue started {format_duration(abs(seconds))} after {version} {event}."
    else:
        reason = (
            f"{version} {event} {format_duration(abs(seconds))} after the issue started, "
            "so it can only be the cause if the start time is inaccurate."
        )
    if changes := describe_changes(deployment):
        reason += f" The release included {changes}."
    return Suspect(deployment, go_live, reason)
