"""Wakes the loop. Events make it prompt, and a periodic search makes it independent of them."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, Model, OuterRef, Q, QuerySet
from django.db.models.functions import Least, Now

from apps.checks import events as check_events
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_batch
from apps.core.wakeups import Channel, Topic
from apps.deployments import events as deployment_events
from apps.deployments.models import Deployment, Environment
from apps.detection import events
from apps.detection.models import PreApproval, Watch
from apps.health.conditions import ROUND_KINDS
from apps.health.models import Condition, ReleaseObservation
from apps.incidents import events as incident_events
from apps.rollbacks import events as run_events
from apps.rollbacks.models import EnvironmentResponse, Rollback
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.consumers import event_batch_handler
from apps.timeline.models import Event

RESPONSE_REQUESTED = Topic(Channel.QUEUES, "responses")
SEARCH_INTERVAL = timedelta(seconds=30)
RECENT_ROUNDS = timedelta(minutes=1)
# For each kind of subject, the lookup of its environment.
ENVIRONMENT_LOOKUPS: dict[type[Model], str] = {
    Environment: "pk",
    Deployment: "environment",
    Rollback: "environment",
    Watch: "environment",
    PreApproval: "watch__environment",
}
WAKING_EVENTS = (
    check_events.ERROR_RATE_EXCEEDED,
    check_events.ERROR_RATE_RECOVERED,
    deployment_events.VERIFICATION_FAILED,
    deployment_events.VERIFICATION_INCONCLUSIVE,
    deployment_events.VERIFICATION_REQUESTED,
    deployment_events.VERDICT_WITHDRAWN,
    deployment_events.ROLLOUT_STALLED,
    incident_events.FAILURE_DETECTED,
    run_events.PROPOSED,
    run_events.REPLANNED,
    run_events.RUN_STARTED,
    run_events.REJECTED,
    run_events.EXPIRED,
    run_events.CANCEL_REQUESTED,
    *run_events.OUTCOME_EVENTS,
    events.WATCH_STARTED,
    events.WATCH_ENDED,
    events.TRIGGER_MODE_SET,
    events.PRE_APPROVAL_GRANTED,
    events.PRE_APPROVAL_CARRIED_OVER,
    events.PRE_APPROVAL_ENDED,
)


@transaction.atomic
def wake(environments: Sequence[Environment]) -> None:
    """Have the loop look at the environments now."""
    rows = [EnvironmentResponse(organisation_id=row.organisation_id, environment_id=row.pk) for row in environments]
    EnvironmentResponse.objects.bulk_create(sorted(rows, key=lambda row: row.environment_id), ignore_conflicts=True)
    _mark_due(EnvironmentResponse.objects.filter(environment__in=environments))


def wake_if_tracked(environments: QuerySet[Environment]) -> None:
    """Wake those that have a monitor or a problem, after a change that cannot itself be one. Needs a transaction."""
    _mark_due(EnvironmentResponse.objects.filter(environment__in=environments, next_check_at__isnull=False))


def _mark_due(responses: QuerySet[EnvironmentResponse]) -> None:
    locked = responses.select_for_update(of=["self"], no_key=True).order_by("pk")  # in order, to avoid deadlocks
    if EnvironmentResponse.objects.filter(pk__in=locked.values("pk")).update(
        is_woken=True, next_check_at=Least("next_check_at", Now())
    ):
        RESPONSE_REQUESTED.notify()


@event_batch_handler("wake automatic rollback monitors", *WAKING_EVENTS)
def wake_after_events(batch: Sequence[Event]) -> None:
    is_subject = Q(pk__in=[])
    for model, lookup in ENVIRONMENT_LOOKUPS.items():
        subject_ids = [event.subject_id for event in batch if event.subject_kind == get_subject_kind(model)]
        is_subject |= Q(pk__in=model._default_manager.filter(pk__in=subject_ids).values(lookup))
    wake(list(Environment.objects.filter(is_subject).only("organisation")))


def get_overlooked_environments() -> QuerySet[Environment]:
    """Return the environments that may have a problem, and that the loop is not about to look at."""
    conditions = Condition.objects.filter(
        environment=OuterRef("pk"), until=None, kind__in=ROUND_KINDS, last_seen_at__gt=Now() - RECENT_ROUNDS
    )
    regressions = ReleaseObservation.objects.filter(
        live_period__environment=OuterRef("pk"), live_period__ended_at=None, found_regression=True
    )
    # The margin covers a verdict that was committed some time after its timestamp.
    new_regressions = regressions.filter(finished_at__gt=OuterRef("response__decided_at") - 2 * RECENT_ROUNDS)
    watches = Watch.objects.filter(environment=OuterRef("pk"), ended_at=None)
    has_symptom = (
        Q(Exists(conditions))
        | ~Q(stuck_reason="")
        | Q(Exists(new_regressions))
        | Q(Exists(regressions), response__decided_at=None)
        | Q(Exists(watches), response__next_check_at=None)
    )
    is_asleep = Q(response__next_check_at=None) | Q(response__next_check_at__gt=Now() + SEARCH_INTERVAL)
    return Environment.objects.active().filter(is_asleep, has_symptom)


@periodic_task(
    "find unhealthy environments",
    interval_seconds=SEARCH_INTERVAL.total_seconds(),
    due=[get_overlooked_environments],
    max_skip_seconds=None,
)
def find_unhealthy() -> None:
    process_batch(list(get_overlooked_environments().only("organisation")), wake)
