"""Selects the samples behind a stored verdict, by the rules that reached it."""

from __future__ import annotations

from collections.abc import Sequence

from apps.deployments.models import VerificationState
from apps.health.edge_outages import find_standing_cause
from apps.health.models import ReleaseObservation, VerificationSample
from apps.releases.verification.assessment import Series
from apps.releases.verification.decision import Evidence, list_series
from apps.releases.verification.replacement import limit_to_serving


def list_judged_series(observation: ReleaseObservation, samples: Sequence[VerificationSample]) -> list[Series]:
    """Return the series of an observation's samples, which are in time order. Queries only after an edge failure."""
    period, window = observation.live_period, observation.window
    if window is None or not samples:
        return []
    was_blocked = any(sample.edge_failure for sample in samples)
    evidence = Evidence(
        window,
        samples,
        period.environment.error_threshold_percent,
        known_pages={},  # they affect the verdict, but not which samples count
        standing_cause=find_standing_cause(period.environment, period.started_at, window.end) if was_blocked else "",
    )
    until = samples[-1].measured_at
    if _is_judged_as_replaced(observation):
        evidence, until = limit_to_serving(period, evidence, until)
    return list_series(evidence, until)


def _is_judged_as_replaced(observation: ReleaseObservation) -> bool:
    period, finished_at = observation.live_period, observation.finished_at
    if period.ended_at is None:
        return False
    if finished_at is None or finished_at >= period.ended_at:
        return True
    # A verdict that was reached during the switch is made inconclusive afterwards, and keeps its time.
    is_during_switch = period.last_seen_at is not None and finished_at > period.last_seen_at
    return is_during_switch and observation.state == VerificationState.INCONCLUSIVE and not observation.found_regression
