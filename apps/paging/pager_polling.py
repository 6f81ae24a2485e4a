"""Asks external pagers what became of the pages that they accepted."""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import Future
from datetime import timedelta
from functools import partial

from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import NO_LEASE, get_item_id, load_rows, process_concurrently, start_thread
from apps.notifications import delivery
from apps.notifications.models import Notification
from apps.paging import lifecycle
from apps.paging.models import Page, PageState
from apps.paging.pagerduty_incidents import observe_trigger
from rollback_portal.sdk.contract import Observation, ObservedState

POLLING_WINDOW = timedelta(days=1)
INCIDENT_CREATION_TIMEOUT = timedelta(minutes=5)
MAX_CALLS_PER_PAGER = 4


def get_unanswered_triggers() -> QuerySet[Notification]:
    """Return the notifications with which a pager accepted a page that is still triggered."""
    pages = Page.objects.triggered().filter(triggered_at__gt=Now() - POLLING_WINDOW)
    return Notification.objects.filter(page__in=pages, pager_state=PageState.TRIGGERED, state="delivered")


@periodic_task("poll external pagers", interval_seconds=30, due=[get_unanswered_triggers])
def poll_pagers() -> None:
    """Poll concurrently, so that a hung pager does not hold up the others."""
    waiting = load_rows(get_unanswered_triggers().select_related("connection", "page"))

    def start_calls(in_flight: Collection[Notification]) -> dict[Future[Observation], Notification]:
        pager_ids = [trigger.connection_id for trigger in in_flight]
        calls = {}
        for trigger in waiting.copy():
            if pager_ids.count(trigger.connection_id) < MAX_CALLS_PER_PAGER:
                waiting.remove(trigger)
                pager_ids.append(trigger.connection_id)
                calls[start_thread(partial(observe_trigger, trigger), name="poll pager")] = trigger
        return calls

    process_concurrently(start_calls, _save_observation, key=get_item_id, lease=NO_LEASE)


def _save_observation(trigger: Notification, observation: Observation) -> None:
    """Store what became of the page that the `trigger` notification sent.

    Record an acknowledgement. If the pager never opened an incident, fail the delivery, so that the page escalates.
    """
    assert trigger.page is not None
    assert trigger.delivered_at is not None
    pager = trigger.required_connection
    has_no_incident = observation.state is ObservedState.OTHER  # the lookup worked, but found no incident
    if observation.readings.get("status") in (PageState.ACKNOWLEDGED, PageState.RESOLVED):
        lifecycle.record_external_acknowledgement(trigger.page, pager)
    elif has_no_incident and database_now() - trigger.delivered_at > INCIDENT_CREATION_TIMEOUT:
        delivery.mark_lost(trigger, f"{pager.name} accepted the page, but has no incident for it.")
