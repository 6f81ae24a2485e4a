"""The kinds of health warning, and what each one means for health and recovery."""

from dataclasses import dataclass
from enum import Enum, StrEnum


class HealthState(StrEnum):
    """In order of precedence."""

    UNHEALTHY = "unhealthy"
    DEPLOYING = "deploying"
    UNKNOWN = "unknown"
    HEALTHY = "healthy"


@dataclass(frozen=True)
class WarningTraits:
    summary: str  # replaces a warning's text where that is too long
    state: HealthState = HealthState.UNKNOWN  # most warnings are inconclusive
    is_beyond_error_rate: bool = False  # visitors can be affected although the synthetic checks pass
    allows_recovery: bool = False  # an incident can recover while it lasts


class WarningKind(Enum):
    """The kinds of warning, in the order in which they are displayed."""

    DEPLOYING = WarningTraits("Release is starting", HealthState.DEPLOYING)
    # The host is starting or switching the release. Unlike `DEPLOYING`, it does not excuse failing checks.
    HOST_TRANSITION = WarningTraits("Release is not ready yet", HealthState.DEPLOYING)
    MAINTENANCE = WarningTraits("Maintenance mode is on")
    # Only an incident's own alerts prevent its recovery.
    ALERT_FIRING = WarningTraits("Alert is firing", HealthState.UNHEALTHY, allows_recovery=True)
    # A release that failed verification can be mitigated while it stays live.
    VERIFICATION_FAILED = WarningTraits("Release failed verification", HealthState.UNHEALTHY, allows_recovery=True)
    SMOKE_TEST_FAILED = WarningTraits("Smoke test failed", is_beyond_error_rate=True)
    # The latest synthetic check measured a release that has been replaced.
    AWAITING_CHECK = WarningTraits("Waiting for the first check")
    # The reason may be on the portal's side, and so hold for every release.
    UNREACHABLE = WarningTraits("Cannot be reached", allows_recovery=True)
    BROKEN_ASSETS = WarningTraits("Assets do not load", is_beyond_error_rate=True)
    LEARNED_PAGE_FAILED = WarningTraits("A page returned a server error", is_beyond_error_rate=True)
    PAGE_CHANGED = WarningTraits("A page has changed", is_beyond_error_rate=True)
    TEXT_NOT_FOUND = WarningTraits("Required text is missing")
    # A page can be unclear in every release.
    PAGE_UNCLEAR = WarningTraits("A page cannot be checked", allows_recovery=True)
    # The host reports a fault, or a process has only just restarted.
    UNSTABLE = WarningTraits("The host reported a problem")
    # What showed a failure has not been measured again.
    UNCONFIRMED = WarningTraits("Recovery is not confirmed")

    def __init__(self, traits: WarningTraits) -> None:
        self.traits = traits
