"""Stores the rollout that a hosting provider reports. The caller holds the environment's lock."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from apps.deployments import events
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.deployments.services import get_deployment_names
from apps.health.periods import MAX_ROLLOUT_DURATION, MAX_START_UP_DURATION
from apps.releases.tracking.conditions import record_rollout
from apps.releases.tracking.release_changes import find_cause
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.durations import format_duration

MAX_REASON_LENGTH = 500


@dataclass(frozen=True)
class Rollout:
    """What counts as live after a host's report, if that is known, and what the host is still switching to.

    With a `waiting_reason`, both are the same release, which has not started.
    """

    serving: Deployment | None
    desired: Deployment | None = None
    stuck_reason: str = ""
    waiting_reason: str = ""


def may_be_deploying(environment: Environment, release: Deployment) -> bool:
    """Return False for a live release that has a verdict. If that waits to start, it is an outage."""
    is_new = environment.live_id != release.pk or release.verification_state == VerificationState.PENDING
    return is_new or environment.is_waiting_to_start


def save_rollout(
    environment: Environment, rollout: Rollout, now: datetime, previously_stuck_release: Deployment | None
) -> None:
    """Store the release being rolled out, and add a timeline event when it becomes stuck."""
    if rollout.waiting_reason:
        _record_wait(environment, rollout.waiting_reason[:MAX_REASON_LENGTH], now)
    elif rollout.serving:
        _end_wait(environment, now)
    elif environment.is_waiting_to_start and rollout.desired is None:  # nothing shows that it has started
        rollout = replace(rollout, desired=environment.live, stuck_reason=environment.stuck_reason)

    incoming, was_stuck = rollout.desired, bool(environment.stuck_reason)
    stuck_reason = rollout.stuck_reason if incoming else ""
    if environment.waiting_since and incoming == environment.live and not stuck_reason:
        deadline = max(MAX_ROLLOUT_DURATION, timedelta(seconds=environment.monitoring.warm_up_seconds))
        if now - environment.waiting_since > deadline:
            stuck_reason = f"It was not seen to start within {format_duration(deadline)}. {environment.waiting_reason}"
    stuck_reason = stuck_reason[:MAX_REASON_LENGTH]
    if environment.desired != incoming or environment.stuck_reason != stuck_reason:
        environment.desired = incoming
        environment.stuck_reason = stuck_reason
        environment.save(update_fields=["desired", "stuck_reason"])
    if stuck_reason or was_stuck:
        record_rollout(environment, now)
    if incoming and stuck_reason and incoming != previously_stuck_release:
        incident = find_cause(environment, incoming).incident
        names = get_deployment_names(incoming)
        record_event(events.ROLLOUT_STALLED, incoming, by=SYSTEM, incident=incident, reason=stuck_reason, **names)


def _record_wait(environment: Environment, reason: str, now: datetime) -> None:
    if not environment.is_waiting_to_start:
        live_since = environment.live_since or now
        environment.waiting_since = live_since if now - live_since <= MAX_START_UP_DURATION else now
    environment.waiting_reason = reason
    environment.save(update_fields=["waiting_since", "waiting_reason"])


def _end_wait(environment: Environment, now: datetime) -> None:
    if environment.waiting_since is None:
        return
    environment.serving_since = now + timedelta(seconds=environment.monitoring.warm_up_seconds)
    never_served = environment.live_periods.filter(ended_at=None, started_at__gte=environment.waiting_since)
    never_served.update(serving_since=environment.serving_since)
    environment.waiting_since, environment.waiting_reason = None, ""
    environment.save(update_fields=["serving_since", "waiting_since", "waiting_reason"])
