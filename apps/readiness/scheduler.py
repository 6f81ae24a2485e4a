"""The periodic task that runs due readiness checks. Workers share them through a lease on each row.

A worker runs a few checks concurrently and takes turns between organisations and hosting providers, so that a slow
provider occupies only some of its threads. Urgent checks go first. Routine ones are paced, so that a backlog after
an upgrade or an outage costs little.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import IntEnum
from functools import partial
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Case, CharField, Exists, OuterRef, Q, QuerySet, Subquery, UUIDField, Value, When
from django.db.models.functions import Coalesce, Now

from apps.core.clock import database_now
from apps.core.leases import Lease, claim
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import get_result, process_concurrently, start_thread
from apps.deployments.models import Environment, EnvironmentConnection
from apps.readiness import checking, rate_limits
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.rate_limits import POLLS_PER_CHECK, HostingAccount
from apps.releases.tracking import get_min_interval
from apps.rollbacks.models import Rollback

LEASE = timedelta(minutes=3)
MAX_CONCURRENT_CHECKS = 4  # each holds a database connection
MAX_CONCURRENT_CHECKS_PER_ORGANISATION = 3
MAX_CONCURRENT_CHECKS_PER_ACCOUNT = 2
CHECK_SPACING_SECONDS = 0.25
ROUTINE_CHECK_SPACING_SECONDS = 5.0
QUEUE_POLL_SECONDS = 2.0  # while checks are running
MAX_WAIT_FOR_RUN = timedelta(minutes=3)

# Each environment has a token bucket that holds THROTTLE_WINDOW. A check takes the time of POLLS_PER_CHECK polls of the
# hosting provider out of it, within the bounds below.
THROTTLE_WINDOW = timedelta(minutes=10)
MIN_CHECK_COST = timedelta(minutes=1)
MAX_CHECK_COST = timedelta(minutes=4)  # a failure must still show within five minutes


class Priority(IntEnum):
    """The order in which due checks start."""

    URGENT = 0
    BULK = 1  # after a change that affects many environments
    ROUTINE = 2


@dataclass(frozen=True)
class DueCheck:
    """An account's next check. Those with the same `exclusion_key`, a runner or hosting connection, run in turn."""

    environment_id: UUID
    account: HostingAccount
    exclusion_key: UUID
    priority: Priority


class TurnOrder(NamedTuple):
    """Sorts checks by priority, then by the organisation and the account that have waited longest for a turn."""

    priority: Priority
    organisation_turn: int
    account_turn: int


def get_due_rows() -> QuerySet[EnvironmentReadiness]:
    """Return the readiness rows that are due, not leased and not throttled.

    An environment with an active rollback is left out until its check is overdue by MAX_WAIT_FOR_RUN.
    """
    has_active_run = Exists(Rollback.objects.active().filter(environment=OuterRef("environment")))
    return EnvironmentReadiness.objects.filter(
        Q(lease_expires_at=None) | Q(lease_expires_at__lte=Now()),
        Q(throttled_until=None) | Q(throttled_until__lte=Now()),
        ~has_active_run | Q(due_at__lte=Now() - MAX_WAIT_FOR_RUN),
        due_at__lte=Now(),
        environment__archived_at=None,
    )


@periodic_task("check readiness", interval_seconds=5, due=[get_due_rows], max_skip_seconds=None)
def run_due_checks() -> int:
    """Run checks until none is running or may start, and return how many were started."""
    dispatcher = Dispatcher()
    process_concurrently(
        dispatcher.start_checks,
        get_result,
        key=lambda check: check.environment_id,
        lease=LEASE,
        poll_seconds=QUEUE_POLL_SECONDS,
    )
    return dispatcher.started_count


class Dispatcher:
    """Chooses and starts the checks of one pass."""

    def __init__(self) -> None:
        self.running: list[DueCheck] = []
        self.started_count = 0
        self.next_routine_at = 0.0  # in `time.monotonic()` seconds
        # The value of `started_count` when each last started a check. The lowest goes first, for fairness.
        self.last_turn_by_organisation: dict[UUID, int] = {}
        self.last_turn_by_account: dict[HostingAccount, int] = {}

    def start_checks(self, in_flight: Collection[DueCheck]) -> dict[Future[None], DueCheck]:
        """Start the most pressing checks that can be claimed, a moment apart."""
        self.running = list(in_flight)
        started = {}
        while True:
            for check in sorted(filter(self._has_capacity, self._list_candidates()), key=self._get_priority):
                if future := self._try_start(check):
                    started[future] = check
                    time.sleep(CHECK_SPACING_SECONDS)
                    break
            else:
                return started

    def _list_candidates(self) -> list[DueCheck]:
        """Return the next check to run for each pair of organisation and hosting provider, longest overdue first."""
        if len(self.running) >= MAX_CONCURRENT_CHECKS:
            return []
        rows = get_due_rows().annotate(
            provider=_build_provider_expression(),
            exclusion_key=_build_exclusion_key_expression(),  # the runner or hosting connection that the check uses
            priority=Case(
                When(is_urgent=True, then=Priority.URGENT.value),
                When(first_requested_at=None, then=Priority.ROUTINE.value),  # periodic, not requested
                default=Priority.BULK.value,  # requested after a change that affects many environments
            ),
        )

        # Each runner or hosting connection serves one check at a time.
        busy_keys = [check.exclusion_key for check in self.running]
        rows = rows.exclude(exclusion_key__in=busy_keys)
        if time.monotonic() < self.next_routine_at:  # routine checks are spaced out
            rows = rows.exclude(priority=Priority.ROUTINE.value)

        rows = rows.order_by("organisation_id", "provider", "priority", "due_at")
        first_per_account = rows.distinct("organisation_id", "provider").defer("results")
        return [
            DueCheck(
                environment_id=row.environment_id,
                account=HostingAccount(row.organisation_id, row.provider),
                exclusion_key=row.exclusion_key,
                priority=Priority(row.priority),
            )
            for row in sorted(first_per_account, key=lambda row: row.due_at)
        ]

    def _has_capacity(self, check: DueCheck) -> bool:
        accounts = [other.account for other in self.running]
        organisation_ids = [account.organisation_id for account in accounts]
        return (
            organisation_ids.count(check.account.organisation_id) < MAX_CONCURRENT_CHECKS_PER_ORGANISATION
            and accounts.count(check.account) < MAX_CONCURRENT_CHECKS_PER_ACCOUNT
        )

    def _get_priority(self, check: DueCheck) -> TurnOrder:
        organisation_turn = self.last_turn_by_organisation.get(check.account.organisation_id, 0)
        return TurnOrder(check.priority, organisation_turn, self.last_turn_by_account.get(check.account, 0))

    def _try_start(self, check: DueCheck) -> Future[None] | None:
        """Claim the check and run it in a thread. Return None if it cannot be claimed."""
        lease = _claim(check)
        if lease is None:
            return None
        self.running.append(check)
        self.started_count += 1
        # For fairness, the organisation and account whose last check started longest ago go first next time.
        self.last_turn_by_organisation[check.account.organisation_id] = self.started_count
        self.last_turn_by_account[check.account] = self.started_count
        if check.priority is Priority.ROUTINE:
            self.next_routine_at = time.monotonic() + ROUTINE_CHECK_SPACING_SECONDS
        return start_thread(partial(_run, lease), name="readiness")


def _get_hosting_links() -> QuerySet[EnvironmentConnection]:
    return EnvironmentConnection.objects.filter(environment=OuterRef("environment"), role="hosting")


def _build_provider_expression() -> Coalesce:
    """Select the slug of the environment's hosting provider, or "" if it has none."""
    providers = _get_hosting_links().values("connection__provider")
    return Coalesce(Subquery(providers), Value(""), output_field=CharField())


def _build_exclusion_key_expression() -> Coalesce:
    """Select the ID of the hosting connection's runner, else of that connection, else of the environment."""
    runner_or_connection = Coalesce("connection__runner", "connection", output_field=UUIDField())
    hosting_keys = _get_hosting_links().values(key=runner_or_connection)
    return Coalesce(Subquery(hosting_keys), "environment", output_field=UUIDField())


@transaction.atomic
def _claim(check: DueCheck) -> Lease[EnvironmentReadiness] | None:
    """Lease the readiness row, unless it is no longer due or the provider's request budget is used up."""
    lease = claim(get_due_rows().filter(environment=check.environment_id).defer("results"), "lease_expires_at", LEASE)
    if lease is None:
        return None
    if not rate_limits.try_spend(check.account, is_urgent=lease.row.is_urgent):
        lease.held.update(lease_expires_at=None)
        return None
    lease.held.update(
        throttled_until=_advance_throttle(lease.row.throttled_until, check.account.provider, database_now())
    )
    return lease


def _advance_throttle(throttled_until: datetime | None, provider: str, now: datetime) -> datetime:
    """Charge one check to an environment's token bucket, and return the new `throttled_until`.

    The bucket holds up to `THROTTLE_WINDOW` of time and refills in real time. `throttled_until` is the moment from
    which it has enough for one check, so the fuller the bucket, the further that lies in the past.
    """
    polling_time = POLLS_PER_CHECK * get_min_interval(provider)
    cost = min(max(polling_time, MIN_CHECK_COST), MAX_CHECK_COST)
    surplus_when_full = THROTTLE_WINDOW - cost
    affordable_since = now - surplus_when_full
    if throttled_until is not None:
        affordable_since = max(throttled_until, affordable_since)  # the bucket cannot be more than full
    return affordable_since + cost


def _run(lease: Lease[EnvironmentReadiness]) -> None:
    """Run the check and release its lease. After an error the lease is kept, which delays the next attempt."""
    checking.run_check(Environment.objects.get(pk=lease.row.environment_id))
    lease.held.update(lease_expires_at=None)
