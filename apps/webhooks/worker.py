"""Delivers webhooks at least once: lease the endpoint, send outside a transaction, then save the result.

Each endpoint has at most one request in flight, in a thread of its own. Only the task's thread uses the database, so
slow endpoints cannot exhaust its connection pool.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from http import HTTPStatus
from uuid import UUID

from django.db import transaction

from apps.core import leases
from apps.core.clock import database_now
from apps.core.leases import Backoff, Lease
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_concurrently, process_each, start_thread
from apps.webhooks import lifecycle, outbox, sending
from apps.webhooks.models import DisabledReason, WebhookDelivery, WebhookEndpoint
from apps.webhooks.payloads import TEST_EVENT

LEASE_DURATION = timedelta(seconds=30)  # exceeds the request timeout; the retry delay after a worker crash
POLL_SECONDS = 1.0
HOUR = 3600
BACKOFF = Backoff(5, 30, 300, 1800, 2 * HOUR, 5 * HOUR, 10 * HOUR, 14 * HOUR, 20 * HOUR, 24 * HOUR)
MAX_FAILING_DURATION = timedelta(days=3)


@dataclass(frozen=True)
class Claim:
    """A leased endpoint and the delivery to send to it."""

    lease: Lease[WebhookEndpoint]
    delivery: WebhookDelivery


@periodic_task(
    "deliver webhooks",
    interval_seconds=2,
    due=[outbox.get_due_endpoints],
    max_skip_seconds=None,
    wake_on=outbox.DELIVERY_QUEUED,
)
def deliver_webhooks() -> int:
    """Send deliveries until none is due or in flight. Return the number of attempts."""
    attempts = process_concurrently(
        _start_attempts,
        save_result,
        key=lambda claim: claim.lease.row.pk,
        lease=LEASE_DURATION,
        poll_seconds=POLL_SECONDS,
    )
    return len(attempts)


def _start_attempts(in_flight: Collection[Claim]) -> dict[Future[sending.AttemptResult], Claim]:
    started: dict[Future[sending.AttemptResult], Claim] = {}

    def start_attempt(endpoint_id: UUID) -> None:
        if claim := claim_next(endpoint_id):
            started[start_thread(partial(sending.send, claim.lease.row, claim.delivery), name="webhook")] = claim

    capacity = sending.POOL.max_connections - len(in_flight)
    process_each(outbox.get_due_endpoints().values_list("pk", flat=True), start_attempt, limit=capacity)
    return started


@transaction.atomic
def claim_next(endpoint_id: UUID) -> Claim | None:
    """Lease the endpoint for its next delivery, or disable it if its owner may no longer read the events."""
    lease = leases.claim(outbox.get_due_endpoints().filter(pk=endpoint_id), "leased_until", LEASE_DURATION)
    if lease is None:
        return None
    # New events go first, because a retry is likely to be slow again.
    deliveries = outbox.get_due_deliveries().filter(endpoint=endpoint_id).order_by("attempts", "created_at", "pk")
    if not lifecycle.may_manage(lease.row.owner):
        lifecycle.disable_and_notify(lease.row, DisabledReason.OWNER_LOST_ACCESS)
    elif delivery := deliveries.first():
        return Claim(lease, delivery)
    lease.held.update(leased_until=None)
    return None


@transaction.atomic
def save_result(claim: Claim, result: sending.AttemptResult) -> None:
    """Save the result and release the lease, unless the endpoint was deleted or another worker has leased it."""
    endpoint = claim.lease.lock()
    if endpoint is None:
        return
    now = database_now()
    attempts = claim.delivery.attempts + 1
    is_test = claim.delivery.event_type == TEST_EVENT.name
    is_exhausted = BACKOFF.is_exhausted(attempts)
    should_retry = result.error and not is_test and not is_exhausted
    WebhookDelivery.objects.filter(pk=claim.delivery.pk).update(
        attempts=attempts,
        response_status=result.status,
        error=result.error,
        delivered_at=None if result.error else now,
        next_attempt_at=_get_retry_time(attempts, result, now) if should_retry else None,
    )

    first_failure_at = endpoint.failing_since or now
    endpoint.failing_since = first_failure_at if result.error else None
    endpoint.throttled_until = now + timedelta(seconds=result.throttle_seconds) if result.throttle_seconds else None
    endpoint.leased_until = None
    endpoint.save(update_fields=["failing_since", "throttled_until", "leased_until"])
    if result.status == HTTPStatus.GONE:
        lifecycle.disable_and_notify(endpoint, DisabledReason.GONE)
    elif result.error and now - first_failure_at >= MAX_FAILING_DURATION:
        # Two isolated failures days apart would also get here, so require a delivery that is stuck. Check its
        # age as well as its retries, because a throttled endpoint may never use those up.
        overdue_deliveries = endpoint.pending_deliveries.filter(created_at__lte=now - MAX_FAILING_DURATION)
        if is_exhausted or overdue_deliveries.exists():
            lifecycle.disable_and_notify(endpoint, DisabledReason.FAILING)


def _get_retry_time(attempts: int, result: sending.AttemptResult, now: datetime) -> datetime:
    jitter = random.uniform(1.0, 1.1)  # noqa: S311 # spreads load, protects nothing
    return now + max(BACKOFF.get_delay(attempts) * jitter, timedelta(seconds=result.throttle_seconds))
