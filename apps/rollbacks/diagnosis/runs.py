"""Reads the runs that bear on what happens next in an environment."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment, RunPurpose
from apps.incidents.duplicates import get_survivor
from apps.rollbacks.events import CANCEL_REQUESTED
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import RunResult, get_run_result, list_unassessed_ids
from apps.rollbacks.planning import can_undo, describe_new_verdict
from apps.rollbacks.states import FINAL_STATES, PROGRESSING_STATES, RollbackState
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_state import adjust_time


class RunPhase(Enum):
    STALE = auto()  # proposed for a release that is no longer in place
    OUTDATED = auto()  # proposed for this release, but cannot be approved as planned
    PROPOSED = auto()
    RUNNING = auto()
    STOPPED = auto()  # paused, or in need of an operator
    DONE = auto()  # ended, or only monitoring


@dataclass(frozen=True)
class Run:
    id: UUID
    reference: str
    phase: RunPhase
    proposed_at: datetime
    approved_at: datetime | None = None
    result: RunResult = RunResult.NONE
    is_automatic: bool = False  # proposed by the portal
    suggested_by: UUID | None = None  # its monitor, while it waits because no automatic start was promised
    is_undo: bool = False
    left_paths_failing: bool = False  # and its outcome says so
    has_target_recovered: bool = False  # it failed after the switch, and now works without another
    replaces_live: bool = False
    incident_id: UUID | None = None
    wait_reason: str = ""  # why it did not start under its pre-approval
    undo_refusal: str = ""


def list_rollbacks(environment: Environment) -> list[Rollback]:
    """Return the open runs, those proposed under the live release, and the one that may have made it live."""
    rollbacks = _fetch_rollbacks(environment.pk, environment.live_since or environment.created_at)
    for rollback in rollbacks:
        rollback.environment = environment
    return [rollback for rollback in rollbacks if not was_withdrawn(rollback)]


@compiled_query
def _fetch_rollbacks(environment_id: UUID, live_since: datetime) -> QuerySet[Rollback]:
    runs = Rollback.objects.filter(environment=environment_id).exclude_undecided_assistant_proposals()
    last_before = runs.filter(approved_at__lte=live_since).order_by("-approved_at").values("pk")[:1]
    relevant = runs.filter(~Q(state__in=FINAL_STATES) | Q(proposed_at__gte=live_since) | Q(pk__in=last_before))
    return relevant.select_related("approval_request", "automatic_proposal").order_by("-number")


def was_withdrawn(rollback: Rollback) -> bool:
    """Return whether the portal cancelled it before anyone decided. It then counts for nothing."""
    if rollback.state != RollbackState.CANCELLED or rollback.approved_at:
        return False
    return get_events_about(rollback).filter(kind=CANCEL_REQUESTED.name, actor=None).exists()


def load_runs(rollbacks: Sequence[Rollback]) -> tuple[Run, ...]:
    unassessed_ids = list_unassessed_ids(rollbacks)
    return tuple(_load_run(rollback, is_unassessed=rollback.pk in unassessed_ids) for rollback in rollbacks)


def _load_run(rollback: Rollback, *, is_unassessed: bool) -> Run:
    phase, outcome = _get_phase(rollback), rollback.outcome
    result = get_run_result(rollback, is_unassessed=is_unassessed)
    return Run(
        rollback.pk,
        rollback.reference,
        phase,
        adjust_time(rollback.proposed_at),
        adjust_time(rollback.approved_at),
        result,
        is_automatic=hasattr(rollback, "automatic_proposal"),  # a reverse relation from a higher app
        is_undo=rollback.purpose is RunPurpose.UNDO,
        replaces_live=rollback.previous_id == rollback.environment.live_id,
        incident_id=get_survivor(rollback.incident).pk,
        left_paths_failing=bool(outcome and not outcome.is_unknown and outcome.failing_after),
        has_target_recovered=rollback.is_target_in_place and rollback.has_target_recovered,
        undo_refusal=can_undo(rollback).reason if result is RunResult.WORSE else "",
    )


def _get_phase(rollback: Rollback) -> RunPhase:
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        if rollback.is_stale_in(rollback.environment):
            return RunPhase.STALE
        return RunPhase.OUTDATED if rollback.is_outdated or describe_new_verdict(rollback) else RunPhase.PROPOSED
    if rollback.state in FINAL_STATES or rollback.is_only_monitoring():
        return RunPhase.DONE
    return RunPhase.RUNNING if rollback.state in PROGRESSING_STATES else RunPhase.STOPPED
