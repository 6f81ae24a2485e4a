"""Probe rounds around a run, and its assessment. Times are in seconds from the run's approval."""

from datetime import timedelta

from apps.core.clock import frozen_at
from apps.deployments.models import Environment
from apps.health.models import ProbeRound
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import effectiveness
from tests.health.support.rounds import save_rounds
from tests.rollbacks.time_travel import backdate_rows

HEALTHY = {"/": 200, "/cart": 200}
FAULTY = {"/": 200, "/cart": 500}
DOWN = {"/": 503, "/cart": None}


def store_rounds(run, start, end, statuses, **figures):
    """Store a round every ten seconds, with an HTTP status or None for each path."""
    if start < 0:  # fixtures make the replaced release live only just before the run
        _backdate_earlier_releases(run)
    save_rounds(
        ProbeRound(
            organisation=run.organisation,
            environment=run.environment,
            at=run.approved_at + timedelta(seconds=seconds),
            requests=len(statuses),
            failures=sum(status != 200 for status in statuses.values()),
            paths={
                path: {"requests": 1, "failures": int(status != 200), **figures} for path, status in statuses.items()
            },
            responses={path: {"status": status} for path, status in statuses.items()},
        )
        for seconds in range(start, end, 10)
    )


def _backdate_earlier_releases(run):
    hour = timedelta(hours=1)
    periods = run.environment.live_periods
    replaced = periods.filter(deployment=run.previous).latest("started_at")
    backdate_rows(periods.filter(ended_at__lte=replaced.started_at), hour)
    periods.filter(pk=replaced.pk).update(started_at=replaced.started_at - hour, serving_since=None)
    unchanged = Environment.objects.filter(pk=run.environment_id, live=run.previous)
    unchanged.update(live_since=replaced.started_at - hour, serving_since=None)


def assess_at(run, seconds):
    """Assess the due runs, and return this one reloaded."""
    with frozen_at(run.approved_at + timedelta(seconds=seconds)):
        effectiveness.assess_due()
    return Rollback.objects.get(pk=run.pk)


def make_worse(run):
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 400, DOWN)
    run = assess_at(run, 400)
    assert run.is_still_worse, run.outcome
    return run
