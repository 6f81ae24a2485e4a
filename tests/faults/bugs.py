"""Sixteen plausible engine bugs, each seeded for the duration of a `with` block.

They prove that the checker detects violations. Where two safeguards enforce the same invariant, a bug disables both,
because either one alone would prevent the violation.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from typing import Any
from uuid import UUID

import httpx
from django.conf import settings
from django.db import DatabaseError, connection, connections, transaction

from apps.core.exceptions import ApplicationError
from apps.providers.connections import webhooks
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import (
    attempts,
    loop,
    reconciler,
    scheduler,
)
from apps.rollbacks.lease import lease
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.states import ACTIVE_STATES, AttemptState
from apps.timeline import audit_log
from apps.timeline.audit import batch
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import Observation, ObservedState
from tests.faults.patching import (
    replace_attribute,
    rewrite_sql_function,
    without_constraint,
    without_index,
    without_trigger,
)

Patch = Callable[[], AbstractContextManager[None]]


@dataclass(frozen=True)
class Bug:
    """`database` patches apply once, `process` patches in every process; the `caught_by` checks must fail."""

    number: int
    name: str
    caught_by: frozenset[str]
    process: tuple[Patch, ...] = ()
    database: tuple[Patch, ...] = ()


BUGS: dict[str, Bug] = {}
BUG_ENV_VAR = "SEEDED_BUG"


@contextmanager
def seed_bug(name: str) -> Iterator[None]:
    """Enable a bug in the database and in this process for the duration of the block."""
    with ExitStack() as stack:
        for patch in (*BUGS[name].database, *BUGS[name].process):
            stack.enter_context(patch())
        yield


def seed_from_environment() -> None:
    """Apply the process patches of the bug named in `SEEDED_BUG`, for the life of this process."""
    if name := os.environ.get(BUG_ENV_VAR):
        for patch in BUGS[name].process:
            patch().__enter__()


def register_bug(number: int, name: str, *caught_by: str, process: Any = (), database: Any = ()) -> None:
    """Add a bug to `BUGS`; `caught_by` names the invariant checks (such as "V10") that must detect it."""
    BUGS[name] = Bug(number, name, frozenset(caught_by), tuple(process), tuple(database))


def patch_attribute(owner: Any, name: str, value: Any) -> Patch:
    """Return a patch that replaces an attribute with `value`."""
    return lambda: replace_attribute(owner, name, value)


def wrap_attribute(owner: Any, name: str, wrap: Callable[[Callable[..., Any]], Callable[..., Any]]) -> Patch:
    """Return a patch that wraps the attribute's value at the time the patch is applied."""
    return lambda: replace_attribute(owner, name, wrap(getattr(owner, name)))


def _acquire_without_fence_increment(rollback_id: UUID) -> lease.Lease | None:
    """Acquire a lease without incrementing the fencing token, so that a stale worker can still write."""
    with connection.cursor() as cursor:
        cursor.execute(
            """UPDATE rollbacks_rollback SET lease_owner = %s, lease_epoch = %s,
                      lease_expires_at = clock_timestamp() + make_interval(secs => %s)
                WHERE id = %s AND state = ANY(%s)
                  AND (lease_expires_at IS NULL OR lease_expires_at < clock_timestamp())
            RETURNING organisation_id, fence""",
            [
                lease.get_owner_id(),
                lease.SCHEMA_EPOCH,
                settings.ENGINE_LEASE_SECONDS,
                rollback_id,
                sorted(ACTIVE_STATES),
            ],
        )
        organisation_and_fence = cursor.fetchone()
    return (
        lease.Lease(rollback_id, organisation_and_fence[0], organisation_and_fence[1], lease.get_owner_id())
        if organisation_and_fence
        else None
    )


def _write_unconditionally(leased_run: LeasedRun, action: Callable[..., Any], **_: Any) -> Any:
    """Replace `LeasedRun.write` with a version that ignores its keyword conditions."""
    with leased_run.fenced() as run:
        return action(run)


register_bug(
    1,
    "no-fence",
    "V10",
    process=[
        patch_attribute(loop, "acquire", _acquire_without_fence_increment),
        patch_attribute(lease, "acquire", _acquire_without_fence_increment),
        patch_attribute(LeasedRun, "write", _write_unconditionally),
    ],
    database=[
        lambda: without_trigger("rollbacks_attempt", "fence_outcome"),
        lambda: without_constraint("rollbacks_logline", "one_log_line_per_number"),
    ],
)
register_bug(
    2,
    "two-open-attempts",
    "V1",
    database=[
        lambda: without_index("rollbacks_attempt", "one_open_attempt"),
        lambda: without_constraint("rollbacks_attempt", "one_attempt_per_number"),
        lambda: without_constraint("rollbacks_logline", "one_log_line_per_number"),
    ],
)
register_bug(
    3, "two-effects", "V1", database=[lambda: without_index("rollbacks_attempt", "one_applied_attempt_per_step_part")]
)


def _skip_observation(*_: Any) -> Observation:
    return Observation(ObservedState.OTHER, "Observation skipped.")


def _assume_not_applied(*_: Any) -> reconciler.ReconcileVerdict:
    return reconciler.ReconcileVerdict(
        AttemptState.RECONCILED_NOT_APPLIED, "No response was received, so the request will be retried.", retryable=True
    )


register_bug(
    4,
    "retry-without-looking",
    "V1",
    "V10",
    process=[
        patch_attribute(reconciler, "evaluate_observations", _assume_not_applied),
        patch_attribute(attempts, "observe", _skip_observation),
    ],
)


def _call_before_commit(attempt_once: Callable[..., None]) -> Callable[..., None]:
    """Wrap an attempt in one transaction, so that its request is sent before its intent commits."""

    def wrapper(*args: Any, **kwargs: Any) -> None:
        with transaction.atomic():
            attempt_once(*args, **kwargs)

    return wrapper


register_bug(5, "call-before-intent", "V2", process=[wrap_attribute(attempts, "send_attempt", _call_before_commit)])

DEFERRED_EXECUTOR = ThreadPoolExecutor(1, thread_name_prefix="answered-already")
DEFERRED_WRITES: list[Future[Any]] = []


def _respond_before_commit(action: Callable[..., Any], answer: Any = True) -> Callable[..., Any]:
    """Wrap `action` so that it returns `answer` immediately and does its work on a background thread."""

    def run_deferred(*args: Any, **kwargs: Any) -> None:
        try:
            action(*args, **kwargs)
        finally:
            connections.close_all()

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        DEFERRED_WRITES.append(DEFERRED_EXECUTOR.submit(run_deferred, *args, **kwargs))
        return answer

    return wrapper


register_bug(
    6,
    "answer-before-commit",
    "V9",
    process=[
        wrap_attribute(
            webhooks, "receive", partial(_respond_before_commit, answer=webhooks.DeliveryResult(is_new=True))
        ),
        wrap_attribute(lifecycle, "vote_on_run", _respond_before_commit),
    ],
)
register_bug(
    7,
    "gate-ignores-freeze",
    "V4",
    database=[
        lambda: rewrite_sql_function("gate_intent", ("IF is_frozen IS DISTINCT FROM false THEN", "IF false THEN"))
    ],
)
register_bug(
    8,
    "votes-without-content",
    "V3",
    database=[
        lambda: rewrite_sql_function(
            "consume_votes", (r" OR q\.content_hash <> content", ""), (r" AND v\.content_hash = content", "")
        ),
        lambda: without_constraint("rollbacks_rollback", "rollback_matches_approval_request_hash"),
    ],
)
register_bug(
    9,
    "expired-votes-count",
    "V3",
    database=[
        lambda: rewrite_sql_function(
            "consume_votes", (r"[\w()]+ >= q\.expires_at", "false"), (r" AND v\.expires_at > [\w()]+", "")
        )
    ],
)


def _add_http_retries(exchange: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap an HTTP call so that it silently retries up to three times on a transport error."""

    def wrapper(*args: Any) -> Any:
        for _ in range(3):
            try:
                return exchange(*args)
            except httpx.HTTPError:
                continue
        return exchange(*args)

    return wrapper


register_bug(
    10, "http-retries", "V1", "V15", process=[wrap_attribute(http_client, "_perform_request", _add_http_retries)]
)


def _trust_first_observation(
    judge: Callable[..., reconciler.ReconcileVerdict],
) -> Callable[..., reconciler.ReconcileVerdict]:
    """Wrap `judge` so that an undecided verdict (no state) is treated as “not applied”."""
    return lambda *args: judge(*args) if judge(*args).state else _assume_not_applied()


register_bug(
    11, "one-look", "V10", process=[wrap_attribute(reconciler, "evaluate_observations", _trust_first_observation)]
)


def _write_after_commit(event: Any, *, last: bool) -> None:
    """Save an audit event after the commit instead of in the transaction that it describes."""
    transaction.on_commit(lambda: event.save(force_insert=True))


register_bug(
    12,
    "record-after-commit",
    "V10",
    process=[patch_attribute(audit_log, "batch", SimpleNamespace(**{**vars(batch), "insert": _write_after_commit}))],
    database=[lambda: rewrite_sql_function("require_state_change_event", ("IF EXISTS", "IF true OR EXISTS"))],
)


def _assume_rolled_back(*_: Any) -> None:
    """Treat a failed COMMIT as rolled back without checking whether it succeeded."""
    connection.close()
    raise attempts.RunStateChangedError


def _refuse_on_error(vote: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `vote` so that any database error is reported as a definite failure, even if the vote committed."""

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        try:
            return vote(*args, **kwargs)
        except DatabaseError:
            raise ApplicationError("The database is unavailable. Nothing was approved.") from None

    return wrapper


register_bug(
    13,
    "commit-error-is-rollback",
    "V9",
    process=[
        patch_attribute(attempts, "_require_committed", _assume_rolled_back),
        wrap_attribute(lifecycle, "vote_on_run", _refuse_on_error),
    ],
)


def _disable_deadline(self: lease.Heartbeat, seconds: float) -> None:
    self.deadline = math.inf


register_bug(
    14, "heartbeat-without-progress", "V8", process=[patch_attribute(lease.Heartbeat, "start_phase", _disable_deadline)]
)
register_bug(
    15,
    "steps-ask-nobody",
    "V17",
    process=[patch_attribute(scheduler, "_decide_step_start", lambda step: scheduler.BeginStep(step.position))],
    database=[lambda: rewrite_sql_function("require_step_approval", (r"\nBEGIN\n", "\nBEGIN\n  RETURN;\n"))],
)
register_bug(
    16,
    "what-was-on-stays-on",
    "V18",
    process=[patch_attribute(scheduler, "find_next_cleanup_step", lambda steps: None)],
    database=[lambda: rewrite_sql_function("reject_active_toggles", ("IF names IS NOT NULL THEN", "IF false THEN"))],
)
