"""A release that may have caused an issue, and when it went live."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.models import Deployment, Environment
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
    """A release that cannot be ruled out. `has_failed` means that more than its timing speaks against it.

    `reason` is set only if a person identified it, or if it failed. It states that fact.
    """

    deployment: Deployment
    go_live: GoLive
    reason: str = ""
    has_failed: bool = False
    is_named: bool = False  # by a person, for the present failure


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


def suspected_rollout(environment: Environment, started_at: datetime | None) -> Deployment | None:
    """Return the new release that has not replaced the live one, unless it was deployed after the issue began."""
    stuck_release = environment.stuck_upgrade
    if stuck_release is None:
        return _find_unfinished_upgrade(environment, started_at) if started_at else None
    if started_at is None:  # without a start time, it cannot be ruled out
        return stuck_release
    is_attempted_fix = stuck_release.deployed_at > started_at + START_TIME_TOLERANCE
    return None if is_attempted_fix else stuck_release


def _find_unfinished_upgrade(environment: Environment, started_at: datetime) -> Deployment | None:
    """Return a rollout that began before the issue. A host can take ten minutes to report it as stuck."""
    if environment.desired_id in (None, environment.live_id):
        return None
    incoming, live = environment.desired, environment.live
    if incoming is None or live is None or live.has_failed_verification:  # the rollout is then a fix
        return None
    return incoming if live.deployed_at <= incoming.deployed_at <= started_at else None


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
