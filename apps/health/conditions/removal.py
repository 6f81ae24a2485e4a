"""Ends the conditions whose subject is no longer measured. That is not a recovery."""

from __future__ import annotations

from django.db.models import Q

from apps.deployments import events
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.deployments.services import lock_environment
from apps.health.conditions.rounds import ROUND_KINDS
from apps.health.conditions.signals import STORE_PREFIX
from apps.health.conditions.store import end_condition
from apps.health.definition import list_paths
from apps.health.models import ConditionEnding, ConditionKind
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

IS_MEASURED = Q(kind__in=[*ROUND_KINDS, ConditionKind.PROCESS, ConditionKind.ROLLOUT]) | Q(
    kind=ConditionKind.DEPENDENCY, subject__startswith=STORE_PREFIX
)


@event_handler(
    "end unmeasured conditions",
    events.ENVIRONMENT_CHANGED,
    events.ENVIRONMENT_ARCHIVED,
    events.SERVICE_ARCHIVED,
    eager=True,
)
def end_unmeasured_conditions(event: Event) -> None:
    """End the conditions of an archived environment, a replaced URL or host, and paths that are no longer checked."""
    sources = event.details.get("sources", ())
    for row in Environment.objects.filter(Q(pk=event.subject_id) | Q(service=event.subject_id)).order_by("pk"):
        environment = lock_environment(row)
        paths = {"", *list_paths(environment)}
        for condition in environment.conditions.filter(IS_MEASURED, until=None):
            if condition.kind not in ROUND_KINDS:
                is_removed = "hosting" in sources
            else:
                is_removed = PUBLIC_URL_SOURCE in sources or condition.subject not in paths
            if environment.archived_at or (is_removed and condition.last_seen_at <= event.occurred_at):
                end_condition(condition, event.occurred_at, ConditionEnding.REMOVED)
