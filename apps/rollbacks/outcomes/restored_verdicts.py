"""Withdraws the failed verification of a rollback's target that has stopped failing."""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.deployments.models import RunPurpose
from apps.deployments.services import lock_environment
from apps.health.models import ReleaseObservation
from apps.health.path_types import PathState
from apps.health.status import get_recovery_health
from apps.health.warning_kinds import WarningKind
from apps.health.window import Interval
from apps.releases.verification import withdraw_ended_failures
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.path_comparison import compare_paths, get_window

MAX_RUN_AGE = timedelta(days=1)


def get_runs_with_failed_target() -> QuerySet[Rollback]:
    """Return the recent assessed runs after which verification has found fault with the live release."""
    adverse = ReleaseObservation.objects.filter(
        Q(found_regression=True) | Q(finished_at=OuterRef("environment__live__adverse_evidence_at")),
        live_period__environment=OuterRef("environment"),
        live_period__started_at__gte=OuterRef("approved_at"),
        live_period__ended_at=None,
    )
    runs = Rollback.objects.with_purpose(RunPurpose.ROLL_BACK, RunPurpose.DEPLOY_FIX)
    recent = runs.filter(approved_at__gt=Now() - MAX_RUN_AGE, stored_outcome__isnull=False)
    return recent.filter(Exists(adverse), environment__archived_at=None, environment__desired=None)


@transaction.atomic
def clear_recovered_target(run: Rollback) -> None:
    assert run.approved_at is not None
    environment, now = lock_environment(run.environment), database_now()
    has_switched_again = environment.live_periods.filter(started_at__gte=run.approved_at).count() > 1
    if has_switched_again or environment.live is None or not run.is_target(environment.live):
        return
    if Rollback.objects.active().filter(undoes_id=run.pk, steps__started_at__isnull=False).exists():
        return  # a recovery may be that of the undo
    health = get_recovery_health(environment, now)
    is_in_doubt = health.is_recovery_unconfirmed or health.has_warning(WarningKind.ALERT_FIRING)
    if not health.fresh or health.rules_out_recovery or is_in_doubt:
        return
    # Nothing checks the assets of a target that was down until it is verified again.
    interval = Interval(max(run.approved_at, now - get_window(environment)), now)
    paths = compare_paths(environment, {}, interval, awaits_assets=False)
    if not any(row.after.state in (PathState.FAILING, PathState.CHANGED) for row in paths):
        withdraw_ended_failures(environment, now)
