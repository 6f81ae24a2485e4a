"""Raises the state that status pages display for an incident to what the synthetic checks measure.

The incident's stored impact and the REST API do not change. For uptime, a raised state is recorded as an `Outage`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

from apps.health.samples import FailureRate
from apps.incidents.impact import OPERATIONAL, EnvironmentStatus
from apps.incidents.page import classify_error_rate

WORST_FIRST = ("major_outage", "partial_outage", "degraded", "recovering", "maintenance", "unknown", "working")


class DisplayedStatus(NamedTuple):
    """An affected environment's state on status pages, and whether to report that its checks fail."""

    status: EnvironmentStatus
    state: str
    is_failing: bool = False

    @property
    def environment_id(self) -> UUID:
        return self.status.affected.environment_id


def apply_error_rates(
    statuses: Sequence[EnvironmentStatus], failure_rates: Mapping[UUID, FailureRate]
) -> list[DisplayedStatus]:
    """Return what to display for one incident's environments."""
    displayed = []
    for status in statuses:
        rate = failure_rates.get(status.affected.environment_id)
        if rate is None or _is_secondary(status, statuses):
            displayed.append(DisplayedStatus(status, status.state))
            continue
        state = status.state
        # An open incident's environment is operational only if a responder marked it as recovered.
        is_stated = status.affected.has_stated_impact or state == OPERATIONAL
        if not is_stated and (measured := classify_error_rate(rate.percent)):
            state = min(state, measured.value, key=WORST_FIRST.index)
        # A replaced release's rate keeps the state raised, because no improvement has been measured. It is not
        # reported, because it says nothing about the live release.
        displayed.append(DisplayedStatus(status, state, is_failing=not rate.is_replaced))
    return displayed


def _is_secondary(status: EnvironmentStatus, statuses: Sequence[EnvironmentStatus]) -> bool:
    """The headline is the worst environment's state, so staging must not raise that of an incident in production."""
    if len(statuses) == 1 or status.environment.is_production:
        return False
    return any(other.environment.is_production for other in statuses)
