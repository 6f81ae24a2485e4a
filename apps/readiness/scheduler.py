"""The periodic task that runs due readiness checks. Workers share them through a lease on each row.

A worker runs a few checks concurrently and takes turns between organisations and hosting providers, so that a slow
provider occupies only some of its threads. Urgent checks go first. Routine ones are paced, so that a backlog after
an upgrade or an outage costs little.
"""

from __future__ import annotations

import time
from concurrent.futures import FIRST_COMPLETED, Future, wait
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
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each, start_thread
from apps.deployments.models import Environment, EnvironmentConnection
from apps.readiness import checking, rate_limits
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.rate_limits import POLLS_PER_CHECK, HostingAccount
from apps.releases.tracking.poll_schedule import get_min_interval
from apps.rollbacks.models import Rollback
from apps.timeline.isolation.row_security import release_connection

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


@dataclass(frozen=True)
class StartedCheck:
    """A check that has been handed to a thread."""

    check: DueCheck
    future: Future[None]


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
    while True:
        has_started = dispatcher.start_next()
        if not has_started and not dispatcher.running:
            break
        dispatcher.pause(has_just_started=has_started)
        finished = dispatcher.pop_finished()
        # Re-raise each thread's exception, so that `process_each` reports it without stopping the loop.
        process_each(finished, _raise_if_failed, key=lambda run: run.check.environment_id, lease=LEASE)
    return dispatcher.started_count


class Dispatcher:
    """Chooses and starts the checks of one pass."""

    def __init__(self) -> None:
        self.running: list[StartedCheck] = []
        self.started_count = 0
        self.next_routine_at = 0.0  # in `time.monotonic()` seconds
        # The value of `started_count` when each last started a check. The lowest goes first, for fairness.
        self.last_turn_by_organisation: dict[UUID, int] = {}
        self.last_turn_by_account: dict[HostingAccount, int] = {}

    def start_next(self) -> bool:
        """Start the most pressing check that can be claimed, and return whether there was one."""
        candidates = [check for check in self._list_candidates() if self._has_capacity(check)]
        for check in sorted(candidates, key=self._get_priority):
            has_started = self._try_start(check)
            if has_started:
                return True
        return False

    def pause(self, *, has_just_started: bool) -> None:
        """Wait briefly after starting a check. Otherwise wait until a running one ends or it is time to poll again."""
        if has_just_started:
            time.sleep(CHECK_SPACING_SECONDS)
        else:
            release_connection()  # do not hold a pooled database connection while idle
            wait([run.future for run in self.running], timeout=QUEUE_POLL_SECONDS, return_when=FIRST_COMPLETED)

    def pop_finished(self) -> list[StartedCheck]:
        """Return the checks that have ended, and free their capacity."""
        finished = [run for run in self.running if run.future.done()]
        self.running = [run for run in self.running if run not in finished]
        return finished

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
        busy_keys = [run.check.exclusion_key for run in self.running]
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
        accounts = [run.check.account for run in self.running]
        organisation_ids = [account.organisation_id for account in accounts]
        return (
            organisation_ids.count(check.account.organisation_id) < MAX_CONCURRENT_CHECKS_PER_ORGANISATION
            and accounts.count(check.account) < MAX_CONCURRENT_CHECKS_PER_ACCOUNT
        )

    def _get_priority(self, check: DueCheck) -> TurnOrder:
        organisation_turn = self.last_turn_by_organisation.get(check.account.organisation_id, 0)
        return TurnOrder(check.priority, organisation_turn, self.last_turn_by_account.get(check.account, 0))

    def _try_start(self, check: DueCheck) -> bool:
        """Claim the check and run it in a thread. Return False if it cannot be claimed."""
        lease_expires_at = _claim(check)
        if lease_expires_at is None:
            return False
        future = start_thread(partial(_run, check, lease_expires_at), name="readiness")
        self.running.append(StartedCheck(check, future))
        self.started_count += 1
        # For fairness, the organisation and account whose last check started longest ago go first next time.
        self.last_turn_by_organisation[check.account.organisation_id] = self.started_count
        self.last_turn_by_account[check.account] = self.started_count
        if check.priority is Priority.ROUTINE:
            self.next_routine_at = time.monotonic() + ROUTINE_CHECK_SPACING_SECONDS
        return True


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
def _claim(check: DueCheck) -> datetime | None:
    """Lease the environment's readiness row to this worker, and return when the lease expires.

    Returns None if another worker has the row, it is no longer due, or the provider's request budget is used up.
    """
    rows = get_due_rows().filter(environment=check.environment_id).defer("results")
    row = rows.select_for_update(of=("self",), no_key=True, skip_locked=True).first()
    if row is None:
        return None
    is_within_budget = rate_limits.try_spend(check.account, is_urgent=row.is_urgent)
    if not is_within_budget:
        return None

    now = database_now()
    row.throttled_until = _advance_throttle(row.throttled_until, check.account.provider, now)
    row.lease_expires_at = now + LEASE
    row.save(update_fields=["throttled_until", "lease_expires_at"])
    return row.lease_expires_at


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


def _run(check: DueCheck, lease_expires_at: datetime) -> None:
    """Run the check and release its lease. After an error the lease is kept, which delays the next attempt."""
    checking.run_check(Environment.objects.get(pk=check.environment_id))
    rows = EnvironmentReadiness.objects.filter(environment=check.environment_id)
    rows.filter(lease_expires_at=lease_expires_at).update(lease_expires_at=None)


def _raise_if_failed(run: StartedCheck) -> None:
    run.future.result()
