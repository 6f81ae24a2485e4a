"""Records audit events for the changes that polling finds. An unchanged poll costs no query here."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.utils import timezone

from apps.core.clock import is_recent
from apps.deployments import events
from apps.deployments.models import HOST_EVENT_KEY, Environment
from apps.health.conditions import STORE_PREFIX
from apps.timeline.audit_log import SYSTEM, record_event

MIN_HOST_EVENT_INTERVAL = timedelta(minutes=4)
MIN_STORE_OUTAGE = timedelta(seconds=30)  # so that a flapping store does not flood the audit log


class HostStatus(NamedTuple):
    """The polled state of an environment, without the error texts, whose wording can differ in every poll."""

    has_error: bool
    desired_id: UUID | None
    is_stuck: bool


def get_host_status(environment: Environment) -> HostStatus:
    has_error = bool(environment.host_state.query_error)
    return HostStatus(has_error, environment.desired_id, bool(environment.stuck_reason))


def record_host_change(environment: Environment, previous_status: HostStatus) -> None:
    """Record a changed status. If the host flaps, a later poll records one event for all changes. Needs the lock."""
    last_event = environment.host_state.status_event
    if get_host_status(environment) == previous_status and not (last_event and last_event.is_outdated):
        return
    now = timezone.now()
    if last_event and is_recent(last_event.at, now, MIN_HOST_EVENT_INTERVAL):
        if last_event.is_outdated:
            return
        environment.host_report[HOST_EVENT_KEY]["is_outdated"] = True
    else:
        environment.host_report[HOST_EVENT_KEY] = {"at": now.isoformat(), "is_outdated": False}
        record_event(events.HOST_STATUS_CHANGED, environment, by=SYSTEM, environment=str(environment))
    environment.save(update_fields=["host_report"])


def record_store_recovery(environment: Environment, reported_at: datetime) -> None:
    """Record that this report ended a data store's outage. It is not deferred, as pages blame the store until then."""
    recovered = environment.conditions.filter(subject__startswith=STORE_PREFIX, until=reported_at)
    if recovered.filter(since__lte=reported_at - MIN_STORE_OUTAGE).exists():
        record_event(events.HOST_STATUS_CHANGED, environment, by=SYSTEM, environment=str(environment))


@transaction.atomic
def record_targets_change(environment: Environment) -> None:
    record_event(events.TARGETS_CHANGED, environment, by=SYSTEM, environment=str(environment))
