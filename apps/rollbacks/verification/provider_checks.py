"""Asks a provider whether a check of the approved plan holds now."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from django.utils import timezone

from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification import measured_window, row_counts
from rollback_portal.sdk.contract import Access, CheckResult, Proof, Verification

EXAMINE_AGAIN_SECONDS = 5.0
LONGEST_EXAMINE_AGAIN_SECONDS = 30.0
LOOKS_A_WINDOW = 30  # a figure over five minutes hardly moves in a second, and sources limit how often they are asked


def is_by_provider(planned: PlannedStep) -> bool:
    """Say whether a step of the plan is a check that a provider answers."""
    return planned.kind == "check" and bool(planned.said.get("provider"))


def examine(
    planned: PlannedStep, access: Access, before: Mapping[str, Any], since: datetime | None = None
) -> CheckResult:
    """Ask once; never raises. Counts are compared with those in `before`, and of measurements only what was after
    `since` counts, when the run's newest change took effect. Call it outside any transaction.
    """
    if since and measured_window.measures(planned):
        return measured_window.examine_since(planned, access, since, timezone.now())
    told = planned.provider.examine(access, planned.question)
    return row_counts.compare(told, before, planned.question.parameters) if planned.counts else told


def as_proof(result: CheckResult) -> Verification:
    """Return what a check found as a proof. What cannot be read is not known, which is no failure yet."""
    proofs = {True: Proof.SATISFIED, None: Proof.NOT_YET, False: Proof.VIOLATED}
    return Verification(proofs[result.holds], result.message, result.readings, result.counts)


def again_seconds(planned: PlannedStep) -> float:
    """Return after how many seconds it is worth asking again."""
    window = planned.said["check"]["parameters"].get("window_minutes")
    if not isinstance(window, int | float):
        return EXAMINE_AGAIN_SECONDS
    return min(max(window * 60 / LOOKS_A_WINDOW, EXAMINE_AGAIN_SECONDS), LONGEST_EXAMINE_AGAIN_SECONDS)
