"""Checks an environment, stores the result and schedules the next check. The only writer of its readiness state."""

from __future__ import annotations

import random
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction

from apps.accounts.authentication import count_attempt
from apps.accounts.permissions import Actor
from apps.core.api.problems import RateLimitError
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.deployments.services import ArchivedError
from apps.readiness import evaluation, permissions, rechecks
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.notifications.tracking import track_problems
from apps.readiness.results import CheckResult, ReadinessState, get_worst_state
from apps.readiness.state_changes import record_state_change
from apps.readiness.stored_results import StoredCheck, StoredResult, merge_results, parse_results, serialize_results

ROUTINE_INTERVAL = timedelta(hours=6)
MIN_JITTER = 0.75
MIN_RETRY_DELAY = timedelta(minutes=2)
RETRY_BACKOFF_FACTOR = 2
MAX_MANUAL_CHECKS_PER_WINDOW = 20
MANUAL_CHECK_WINDOW_SECONDS = 60
MAX_CONCURRENT_MANUAL_CHECKS = 4  # each holds one of the web process's threads, which proposals and votes need too
BUSY_RETRY_SECONDS = 10


@dataclass(frozen=True)
class CheckStart:
    """What a check covers. It is read before anything else, so that a change during the check causes another one."""

    started_at: datetime
    last_requested_at: datetime | None


_manual_check_slots = threading.BoundedSemaphore(MAX_CONCURRENT_MANUAL_CHECKS)


def check_now(environment: Environment, *, by: Actor) -> None:
    """Check the environment on a user's request. Call it outside a transaction.

    Raises ForbiddenError, ArchivedError or RateLimitError.
    """
    permissions.may_check(by, environment).raise_if_denied()
    if environment.archived_at:
        raise ArchivedError(environment)
    _enforce_rate_limit(environment)
    has_capacity = _manual_check_slots.acquire(blocking=False)
    if not has_capacity:
        message = f"Too many checks are in progress. Retry in {BUSY_RETRY_SECONDS}s."
        raise RateLimitError(message, retry_after=BUSY_RETRY_SECONDS)
    try:
        run_check(environment, is_requested=True)
    finally:
        _manual_check_slots.release()


def run_check(environment: Environment, *, is_requested: bool = False) -> None:
    """Evaluate the environment and store the result. Reads from providers, so call it outside a transaction.

    `is_requested` means that a user asked for the check, so cached results are not reused. If the evaluation raises,
    the readiness becomes unknown and the error is re-raised.
    """
    rechecks.create_missing_rows([environment.pk])
    start = _read_start(environment)  # a snapshot, used to detect changes made during the check
    try:
        environment = Environment.objects.select_related("organisation", "service", "live").get(pk=environment.pk)
        results = evaluation.evaluate(environment, is_requested=is_requested)
    except Exception:
        _store(environment, results=[], start=start)
        raise
    _store(environment, results, start)


def _read_start(environment: Environment) -> CheckStart:
    """Record the time and the latest recheck request as they are before a check."""
    row = EnvironmentReadiness.objects.get(environment=environment)
    return CheckStart(database_now(), row.last_requested_at)


def _enforce_rate_limit(environment: Environment) -> None:
    window_number, elapsed_seconds = divmod(int(database_now().timestamp()), MANUAL_CHECK_WINDOW_SECONDS)
    key = f"readiness:{environment.pk}:{window_number}"
    check_count = count_attempt(key, timedelta(seconds=MANUAL_CHECK_WINDOW_SECONDS))
    if check_count > MAX_MANUAL_CHECKS_PER_WINDOW:
        retry_after = MANUAL_CHECK_WINDOW_SECONDS - elapsed_seconds
        raise RateLimitError(
            f"An environment can be checked {MAX_MANUAL_CHECKS_PER_WINDOW} times a minute. Retry in {retry_after}s.",
            retry_after=retry_after,
        )


@transaction.atomic
def _store(environment: Environment, results: Sequence[CheckResult], start: CheckStart) -> None:
    """Store the results and schedule the next check, unless a check that started later has already stored its own.

    Empty `results` mean that the evaluation failed.
    """
    row = EnvironmentReadiness.objects.select_for_update(no_key=True).get(environment=environment)
    now = database_now()
    # A `checked_at` in the future comes from a wrong clock. Trusting it would discard every check until that time.
    has_newer_result = row.checked_at and start.started_at < row.checked_at <= now
    if has_newer_result:
        return

    is_first_check = row.checked_at is None
    previous_results = parse_results(row.results)
    dated_results = merge_results(previous_results, results, start.started_at)  # adds when each was first seen
    row.state = get_worst_state(results)
    row.results = serialize_results(dated_results)
    row.checked_at = start.started_at
    row.inputs_checked_at = now

    # This check satisfies only the recheck requests from before it started.
    has_newer_request = row.last_requested_at is not None and row.last_requested_at != start.last_requested_at
    if has_newer_request:  # leave the row queued, with that request as the oldest pending one
        row.first_requested_at = row.last_requested_at
    else:
        _schedule_next_check(row, dated_results, now)
    row.save()

    if results:
        stored_results = parse_results(row.results)
        check = StoredCheck(environment, start.started_at, stored_results, previous_results, is_first_check)
        track_problems(check)
        record_state_change(check)


def _schedule_next_check(row: EnvironmentReadiness, results: Sequence[StoredResult], now: datetime) -> None:
    """Clear the row's recheck requests and set when its next check is due, without saving it."""
    row.first_requested_at = None
    row.last_requested_at = None
    delay = _get_next_delay(results, now)
    row.due_at = now + delay

    # Keep queue priority only to confirm a new problem. The delay backs off as a problem ages, so it is at its
    # minimum only for a new problem, or if the evaluation failed and there are no results.
    has_new_problem = bool(results) and delay <= MIN_RETRY_DELAY
    if not has_new_problem:
        row.is_urgent = False


def _get_next_delay(results: Sequence[StoredResult], now: datetime) -> timedelta:
    """Return the delay until the next check.

    A new problem may be transient, so it is checked again soon, and less often the longer it lasts.
    """
    if not results:  # the evaluation failed
        return MIN_RETRY_DELAY
    jitter = random.uniform(MIN_JITTER, 1.0)  # noqa: S311 # spreads load, protects nothing
    routine_delay = ROUTINE_INTERVAL * jitter
    problem_ages = [now - entry.since for entry in results if entry.result.state != ReadinessState.READY]
    if not problem_ages:
        return routine_delay
    newest_problem_age = min(problem_ages)
    retry_delay = max(RETRY_BACKOFF_FACTOR * newest_problem_age, MIN_RETRY_DELAY)
    return min(retry_delay, routine_delay)
