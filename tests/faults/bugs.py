"""Sixteen bugs that an engine like this one might have, each switched on for the time of a block.

They show that the checker has teeth. Where two walls hold the same promise, a bug takes both down: with one of them
standing nothing can go wrong, and nothing would be tried.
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

from apps.providers.connections import webhooks
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import (
    attempts,
    loop,
    reconciler,
    scheduler,
)
from apps.rollbacks.lease import lease
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.states import ACTIVE, AttemptState
from apps.timeline import audit_log
from apps.timeline.audit import batch
from apps.timeline.exceptions import Refused
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import Observation, Seen
from tests.faults.surgery import replaced, rewritten, without_constraint, without_index, without_trigger

Switch = Callable[[], AbstractContextManager[None]]


@dataclass(frozen=True)
class Bug:
    """`database` is switched on once for all processes, `process` in each; `caught_by` must see it."""

    number: int
    name: str
    caught_by: frozenset[str]
    process: tuple[Switch, ...] = ()
    database: tuple[Switch, ...] = ()


BUGS: dict[str, Bug] = {}
BUG = "SEEDED_BUG"


@contextmanager
def seeded(name: str) -> Iterator[None]:
    """Switch a bug on in the database and in this process, and off again."""
    with ExitStack() as stack:
        for switch in (*BUGS[name].database, *BUGS[name].process):
            stack.enter_context(switch())
        yield


def seed_from_environment() -> None:
    """Switch on the process part of the bug that the environment names, for the life of this process."""
    if name := os.environ.get(BUG):
        for switch in BUGS[name].process:
            switch().__enter__()


def bug(number: int, name: str, *caught_by: str, process: Any = (), database: Any = ()) -> None:
    """Register a bug."""
    BUGS[name] = Bug(number, name, frozenset(caught_by), tuple(process), tuple(database))


def swap(owner: Any, name: str, value: Any) -> Switch:
    """Return the switch that puts `value` in the place of an attribute."""
    return lambda: replaced(owner, name, value)


def around(owner: Any, name: str, wrap: Callable[[Callable[..., Any]], Callable[..., Any]]) -> Switch:
    """Return the switch that puts a wrapper around whatever the attribute is when it is switched on."""
    return lambda: replaced(owner, name, wrap(getattr(owner, name)))


def _acquire_without_counting(rollback_id: UUID) -> lease.Lease | None:
    with connection.cursor() as cursor:
        cursor.execute(
            """UPDATE rollbacks_rollback SET lease_owner = %s, lease_epoch = %s,
                      lease_expires_at = clock_timestamp() + make_interval(secs => %s)
                WHERE id = %s AND state = ANY(%s)
                  AND (lease_expires_at IS NULL OR lease_expires_at < clock_timestamp())
            RETURNING organisation_id, fence""",
            [lease.owner(), lease.SCHEMA_EPOCH, settings.ENGINE_LEASE_SECONDS, rollback_id, sorted(ACTIVE)],
        )
        row = cursor.fetchone()
    return lease.Lease(rollback_id, row[0], row[1], lease.owner()) if row else None


def _write_whatever_is_known(held: HeldRun, deed: Callable[..., Any], **_: Any) -> Any:
    with held.fenced() as run:
        return deed(run)


bug(
    1, "no-fence", "V10",
    process=[
        swap(loop, "acquire", _acquire_without_counting), swap(lease, "acquire", _acquire_without_counting),
        swap(HeldRun, "write", _write_whatever_is_known),
    ],
    database=[
        lambda: without_trigger("rollbacks_attempt", "fence_outcome"),
        lambda: without_constraint("rollbacks_logline", "one_log_line_per_number"),
    ],
)  # fmt: skip
bug(
    2, "two-open-attempts", "V1",
    database=[
        lambda: without_index("rollbacks_attempt", "one_open_attempt"),
        lambda: without_constraint("rollbacks_attempt", "one_attempt_per_number"),
        lambda: without_constraint("rollbacks_logline", "one_log_line_per_number"),
    ],
)  # fmt: skip
bug(3, "two-effects", "V1", database=[lambda: without_index("rollbacks_attempt", "one_effect")])


def _unlooked(*_: Any) -> Observation:
    return Observation(Seen.OTHER, "Nobody has looked.")


def _not_applied(*_: Any) -> reconciler.Verdict:
    return reconciler.Verdict(AttemptState.RECONCILED_NOT_APPLIED, "No answer came, so it is sent again.", again=True)


bug(
    4, "retry-without-looking", "V1", "V10",
    process=[swap(reconciler, "judge", _not_applied), swap(attempts, "observe", _unlooked)],
)  # fmt: skip


def _call_before_commit(attempt_once: Callable[..., None]) -> Callable[..., None]:
    def inside(*given: Any, **named: Any) -> None:
        with transaction.atomic():
            attempt_once(*given, **named)

    return inside


bug(5, "call-before-intent", "V2", process=[around(attempts, "attempt_once", _call_before_commit)])

LATER = ThreadPoolExecutor(1, thread_name_prefix="answered-already")
PROMISED: list[Future[Any]] = []


def _answer_first(deed: Callable[..., Any], answer: Any = True) -> Callable[..., Any]:
    def done(*given: Any, **named: Any) -> None:
        try:
            deed(*given, **named)
        finally:
            connections.close_all()

    def promised(*given: Any, **named: Any) -> Any:
        PROMISED.append(LATER.submit(done, *given, **named))
        return answer

    return promised


bug(
    6, "answer-before-commit", "V9",
    process=[
        around(webhooks, "receive", partial(_answer_first, answer=webhooks.Taken(new=True))),
        around(lifecycle, "vote", _answer_first),
    ],
)  # fmt: skip
bug(
    7, "gate-ignores-freeze", "V4",
    database=[lambda: rewritten("gate_intent", ("IF stopped IS DISTINCT FROM false THEN", "IF false THEN"))],
)  # fmt: skip
bug(
    8, "votes-without-content", "V3",
    database=[
        lambda: rewritten(
            "consume_votes", (r" OR q\.content_hash <> content", ""), (r" AND v\.content_hash = content", "")
        ),
        lambda: without_constraint("rollbacks_rollback", "a_rollback_is_asked_by_its_plan"),
    ],
)  # fmt: skip
bug(
    9, "expired-votes-count", "V3",
    database=[
        lambda: rewritten(
            "consume_votes", (r"[\w()]+ >= q\.expires_at", "false"), (r" AND v\.expires_at > [\w()]+", "")
        )
    ],
)  # fmt: skip


def _three_tries(exchange: Callable[..., Any]) -> Callable[..., Any]:
    def tried(*given: Any) -> Any:
        for _ in range(3):
            try:
                return exchange(*given)
            except httpx.HTTPError:
                continue
        return exchange(*given)

    return tried


bug(10, "http-retries", "V1", "V15", process=[around(http_client, "_exchange", _three_tries)])


def _first_look(judge: Callable[..., reconciler.Verdict]) -> Callable[..., reconciler.Verdict]:
    return lambda *given: judge(*given) if judge(*given).state else _not_applied()


bug(11, "one-look", "V10", process=[around(reconciler, "judge", _first_look)])


def _write_later(event: Any, *, last: bool) -> None:
    transaction.on_commit(lambda: event.save(force_insert=True))


bug(
    12, "record-after-commit", "V10",
    process=[swap(audit_log, "batch", SimpleNamespace(**{**vars(batch), "insert": _write_later}))],
    database=[lambda: rewritten("demand_event", ("IF EXISTS", "IF true OR EXISTS"))],
)  # fmt: skip


def _rolled_back(*_: Any) -> None:
    connection.close()
    raise attempts.Gone


def _refuse_on_error(vote: Callable[..., Any]) -> Callable[..., Any]:
    def sure(*given: Any, **named: Any) -> Any:
        try:
            return vote(*given, **named)
        except DatabaseError:
            raise Refused("The database was not reached. Nothing was approved.") from None

    return sure


bug(
    13, "commit-error-is-rollback", "V9",
    process=[swap(attempts, "_ask_whether_committed", _rolled_back), around(lifecycle, "vote", _refuse_on_error)],
)  # fmt: skip


def _for_ever(self: lease.Heartbeat, seconds: float) -> None:
    self.deadline = math.inf


bug(14, "heartbeat-without-progress", "V8", process=[swap(lease.Heartbeat, "phase", _for_ever)])
bug(
    15, "steps-ask-nobody", "V17",
    process=[swap(scheduler, "_beginning", lambda step: scheduler.Begin(step.position))],
    database=[lambda: rewritten("demand_agreement", (r"\nBEGIN\n", "\nBEGIN\n  RETURN;\n"))],
)  # fmt: skip
bug(
    16, "what-was-on-stays-on", "V18",
    process=[swap(scheduler, "next_to_turn_off", lambda steps: None)],
    database=[lambda: rewritten("nothing_stays_on", ("IF names IS NOT NULL THEN", "IF false THEN"))],
)  # fmt: skip
