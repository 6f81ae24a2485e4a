"""Tries the target before a rollback starts automatically."""

from __future__ import annotations

from apps.deployments.models import Deployment
from apps.releases.targets import try_target
from apps.releases.tracking import record_targets_change
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import TARGET_FINDING_PREFIX

MAX_WAIT_SECONDS = 8.0


def find_target_failure(target: Deployment) -> Finding | None:
    """Return a warning for approvers if the target fails now. An unknown or late result is no reason to wait."""
    trial = try_target(target, within_seconds=MAX_WAIT_SECONDS)
    if trial is None or not trial.outcome.is_faulty:
        return None
    record_targets_change(target.environment)
    text = f"The target failed its trial, so a person must decide: {trial.description}"
    return {"level": "warning", "code": f"{TARGET_FINDING_PREFIX}trial_failed", "text": text}
