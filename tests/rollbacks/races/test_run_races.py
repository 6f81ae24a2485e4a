"""Run invariants under concurrent connections, asserted on the committed rows and their order.

Every action writes an audit event in its transaction. Sequence numbers are assigned under the lock on the
organisation's chain head, which is held until commit, so they give the commit order. Two actions are raced `ROUNDS`
times, and in two of three rounds one side is made to wait in the middle of its transaction. Larger races run
`FEW_ROUNDS` times.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from threading import Thread
from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

import psycopg
import pytest
from django.db import connection, transaction
from django.utils import timezone

from apps.deployments.freezes import lifting, start_freeze
from apps.providers.models import Connection
from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.transitions import transition_run
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event
from tests.providers.factories import redirect_connection
from tests.racing import RacePool, collect_error_codes, race_pool
from tests.rollbacks.conftest import PLAYBOOK
from tests.rollbacks.support.shared_setup import create_approved_run
from tests.support.servers import LocalThreadingHTTPServer, read_body

ROUNDS = 12
FEW_ROUNDS = 4
RACER_COUNT = 8
CONNECTION_PARAMS = ("dbname", "user", "password", "host", "port")

# SQLSTATE codes. The RG codes are raised by triggers and listed in docs/architecture/invariants.md.
UNIQUE_VIOLATION = "23505"
FROZEN = "RG001"
STALE_FENCE = "RG002"
WRONG_STATE = "RG003"
OUT_OF_ORDER = "RG004"
INVALID_ATTEMPT_TRANSITION = "RG006"
ATTEMPT_IDENTITY_CHANGED = "RG007"
FENCE_DECREASED = "RG008"
IMMUTABLE = "RG011"
FINAL_STATE_CHANGED = "RG013"


@pytest.fixture(scope="module")
def racer_pool(django_db_setup: None, django_db_blocker: Any) -> Iterator[RacePool]:
    with django_db_blocker.unblock(), race_pool(RACER_COUNT) as pool:
        yield pool


@pytest.fixture
def running_rollback(scenario: Any) -> Rollback:
    """A started run with a lease."""
    lease = leases.acquire(create_approved_run(scenario, PLAYBOOK).pk)
    assert lease
    with leases.fenced(lease) as run:
        transition_run(run, "running")
        Step.objects.filter(rollback=run).update(state="running")  # all steps, to race their order
        log_event(events.RUN_STARTED, run)
    return run


def log_event(kind: EventKind, rollback: Rollback, by: Any = SYSTEM) -> UUID:
    """Record an audit event in the open transaction. Its sequence number gives the commit order."""
    details = {"position": 1, "name": "x", "provider": "x", "number": 1, "message": "x", "title": "x", "reason": "x"}
    return record_event(kind, rollback, by=by, incident=rollback.incident_id, summary="x", **details).pk


def get_commit_order(event_id: UUID) -> int:
    return Event.objects.values_list("seq", flat=True).get(pk=event_id) or 0


def set_fence(fence: int) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT set_config('app.fence', %s, true)", [str(fence)])


@transaction.atomic
def write_intent(
    rollback: Rollback, fence: int, number: int, position: int = 1, *, lock_run_first: bool = False
) -> UUID:
    """Write an intent and its audit event.

    With `lock_run_first`, lock the run before the freeze switch, as the engine does.
    """
    if lock_run_first:
        Rollback.objects.select_for_update(no_key=True).get(pk=rollback.pk)
    set_fence(fence)
    Attempt.objects.create(
        organisation_id=rollback.organisation_id,
        rollback=rollback,
        number=number,
        position=position,
        fence=fence,
        step_id=Step.objects.values_list("pk", flat=True).get(rollback=rollback, position=position),
        idempotency_key="k",
        request_digest="d",
        intended_at=timezone.now(),
        send_before=timezone.now(),
    )
    return log_event(events.ATTEMPT_INTENDED, rollback)


@transaction.atomic
def write_outcome(rollback: Rollback, fence: int, number: int, state: str, position: int = 1) -> UUID | None:
    """Write an attempt's outcome and its audit event. Return None if the attempt does not exist."""
    set_fence(fence)
    updated_count = Attempt.objects.filter(rollback=rollback, position=position, number=number).update(state=state)
    return log_event(events.ATTEMPT_ENDED, rollback) if updated_count else None


@transaction.atomic
def force_update(rollback: Rollback, kind: EventKind = events.RESUMED, **columns: Any) -> UUID:
    """Update the run's columns, bypassing application checks, and record an audit event."""
    Rollback.objects.filter(pk=rollback.pk).update(**columns)
    return log_event(kind, rollback)


@transaction.atomic
def take_over(rollback: Rollback) -> tuple[int, UUID]:
    """Acquire the lease as a worker does. Return the fencing token and the audit event's ID."""
    lease = leases.acquire(rollback.pk)
    assert lease
    return lease.fence, log_event(events.RUN_STARTED, rollback)


def test_only_one_concurrent_intent_is_written(racer_pool: RacePool, running_rollback: Rollback) -> None:
    for number in range(1, FEW_ROUNDS + 1):
        actions = [
            partial(write_intent, running_rollback, running_rollback.fence, number * 100 + index)
            for index in range(RACER_COUNT)
        ]
        outcomes = racer_pool.run_simultaneously(*actions)
        assert (sum(map(bool, outcomes)), collect_error_codes(outcomes)) == (1, {UNIQUE_VIOLATION})
        (in_flight_attempt,) = Attempt.objects.filter(rollback=running_rollback, state="in_flight")
        write_outcome(running_rollback, running_rollback.fence, in_flight_attempt.number, "not_sent")


def test_only_one_concurrent_success_is_recorded(racer_pool: RacePool, running_rollback: Rollback) -> None:
    @transaction.atomic
    def reject_and_retry(number: int) -> None:
        """Reject the first attempt, then write a second one and mark it succeeded, in one transaction."""
        write_outcome(running_rollback, running_rollback.fence, 1, "rejected")
        write_intent(running_rollback, running_rollback.fence, number)
        write_outcome(running_rollback, running_rollback.fence, number, "succeeded")

    @transaction.atomic
    def succeed_again(number: int) -> None:
        write_intent(running_rollback, running_rollback.fence, number)
        write_outcome(running_rollback, running_rollback.fence, number, "succeeded")

    write_intent(running_rollback, running_rollback.fence, 1)
    actions = [
        partial(write_outcome, running_rollback, running_rollback.fence, 1, "succeeded"),
        *(partial(reject_and_retry, index) for index in range(2, RACER_COUNT)),
    ]
    outcomes = racer_pool.run_simultaneously(*actions)
    assert sum(map(bool, outcomes)) == 1
    assert collect_error_codes(outcomes) <= {INVALID_ATTEMPT_TRANSITION, UNIQUE_VIOLATION}
    outcomes = racer_pool.run_simultaneously(*(partial(succeed_again, 100 + index) for index in range(RACER_COUNT)))
    assert collect_error_codes(outcomes) == {UNIQUE_VIOLATION}
    assert not any(outcomes)
    assert Attempt.objects.filter(rollback=running_rollback, state="succeeded").count() == 1


def test_outcome_with_stale_fence_is_rejected_after_takeover(racer_pool: RacePool, running_rollback: Rollback) -> None:
    fence, outcome_counts = running_rollback.fence, {"committed": 0, "rejected": 0}
    for number in range(1, ROUNDS + 1):
        write_intent(running_rollback, fence, number)
        Rollback.objects.filter(pk=running_rollback.pk).update(lease_expires_at=None)
        outcome, takeover = racer_pool.run_interleaved(
            number,
            partial(write_outcome, running_rollback, fence, number, "rejected"),
            partial(take_over, running_rollback),
        )
        new_fence, event = takeover.value
        assert new_fence == fence + 1
        if outcome:
            assert get_commit_order(outcome.value) < get_commit_order(event), "a stale worker wrote after the takeover"
            outcome_counts["committed"] += 1
        else:
            assert outcome.error_code == STALE_FENCE
            write_outcome(running_rollback, new_fence, number, "not_sent")
            outcome_counts["rejected"] += 1
        fence = new_fence
    # Both orderings must have occurred often enough for the test to be meaningful.
    assert min(outcome_counts.values()) >= ROUNDS // 4, outcome_counts
    states = dict(Attempt.objects.filter(rollback=running_rollback).values_list("number", "state"))
    assert list(states.values()).count("rejected") == outcome_counts["committed"]
    assert list(states.values()).count("not_sent") == outcome_counts["rejected"]


def test_intent_with_stale_fence_is_rejected_after_takeover(racer_pool: RacePool, running_rollback: Rollback) -> None:
    fence = running_rollback.fence
    for number in range(1, ROUNDS + 1):
        Rollback.objects.filter(pk=running_rollback.pk).update(lease_expires_at=None)
        outcome, takeover = racer_pool.run_interleaved(
            number, partial(write_intent, running_rollback, fence, number), partial(take_over, running_rollback)
        )
        new_fence, event = takeover.value
        if outcome:
            assert get_commit_order(outcome.value) < get_commit_order(event)
            write_outcome(running_rollback, new_fence, number, "not_sent")
        else:
            assert outcome.error_code == STALE_FENCE
        fence = new_fence


def test_fence_is_monotonic_under_concurrent_writes(racer_pool: RacePool, running_rollback: Rollback) -> None:
    @transaction.atomic
    def write(fence: int) -> tuple[int, UUID]:
        Rollback.objects.filter(pk=running_rollback.pk).update(fence=fence)
        return fence, log_event(events.RUN_STARTED, running_rollback)

    start = running_rollback.fence
    for number in range(FEW_ROUNDS):
        base = start + number * 10
        fences = [base + (3 * index) % RACER_COUNT for index in range(RACER_COUNT)]  # shuffled
        outcomes = racer_pool.run_simultaneously(*(partial(write, fence) for fence in fences))
        assert collect_error_codes(outcomes) <= {FENCE_DECREASED}
        committed_fences = [
            fence
            for _, fence in sorted(
                (get_commit_order(outcome.value[1]), outcome.value[0]) for outcome in outcomes if outcome
            )
        ]
        assert committed_fences == sorted(committed_fences)
        running_rollback.refresh_from_db()
        assert running_rollback.fence == committed_fences[-1] == max(fences)


def test_no_intent_is_written_after_a_freeze(racer_pool: RacePool, scenario: Any, running_rollback: Rollback) -> None:
    freeze = partial(
        start_freeze,
        scenario.organisation,
        by=SYSTEM,
        stops="rollbacks",
        scope="environment",
        reason="Wait",
        environment=scenario.environment,
    )
    outcome_counts = {"committed": 0, "rejected": 0}
    for number in range(1, ROUNDS + 1):
        outcome, freeze_outcome = racer_pool.run_interleaved(
            number,
            partial(write_intent, running_rollback, running_rollback.fence, number, lock_run_first=number % 2 == 0),
            freeze,
        )
        freeze_event = Event.objects.get(kind="freeze.made", subject_id=str(freeze_outcome.value.pk))
        if outcome:
            assert get_commit_order(outcome.value) < (freeze_event.seq or 0), "an intent was committed after the freeze"
            write_outcome(running_rollback, running_rollback.fence, number, "not_sent")
            outcome_counts["committed"] += 1
        else:
            assert outcome.error_code == FROZEN
            outcome_counts["rejected"] += 1
        lifting.lift(freeze_outcome.value, by=SYSTEM)
    assert min(outcome_counts.values()) >= ROUNDS // 4, outcome_counts


def test_no_intent_is_written_after_a_cancellation(
    racer_pool: RacePool, scenario: Any, running_rollback: Rollback
) -> None:
    outcome_counts = {"committed": 0, "rejected": 0}
    for number in range(1, ROUNDS + 1):
        outcome, cancel_outcome = racer_pool.run_interleaved(
            number,
            partial(write_intent, running_rollback, running_rollback.fence, number, lock_run_first=number % 2 == 0),
            partial(lifecycle.cancel, running_rollback, by=scenario.rae, reason="Enough"),
        )
        assert cancel_outcome.value.state == "cancelling"
        cancel_event = Event.objects.filter(kind="rollback.cancellation_asked").order_by("-seq").first()
        assert cancel_event
        if outcome:
            assert get_commit_order(outcome.value) < (cancel_event.seq or 0), (
                "an intent was committed after the cancellation"
            )
            write_outcome(running_rollback, running_rollback.fence, number, "not_sent")
            outcome_counts["committed"] += 1
        else:
            assert outcome.error_code == WRONG_STATE
            outcome_counts["rejected"] += 1
        force_update(running_rollback, state="running", cancel_requested=False)
    assert min(outcome_counts.values()) >= ROUNDS // 4, outcome_counts


def test_concurrent_intents_respect_step_order(racer_pool: RacePool, running_rollback: Rollback) -> None:
    for number in range(1, FEW_ROUNDS + 1):
        positions = [1, 2, 3, 4, 5]
        outcomes = racer_pool.run_simultaneously(
            *(
                partial(write_intent, running_rollback, running_rollback.fence, number, position)
                for position in positions
            )
        )
        assert [bool(outcome) for outcome in outcomes] == [True, False, False, False, False]
        assert collect_error_codes(outcomes) == {OUT_OF_ORDER}
        write_outcome(running_rollback, running_rollback.fence, number, "not_sent")


def test_step_waits_for_previous_step_to_commit(racer_pool: RacePool, running_rollback: Rollback) -> None:
    first_step = Step.objects.get(rollback=running_rollback, position=1)

    @transaction.atomic
    def set_first_step_state(state: str) -> UUID:
        Step.objects.filter(pk=first_step.pk).update(state=state)
        return log_event(events.STEP_SUCCEEDED, running_rollback)

    for number in range(1, ROUNDS + 1):
        outcome, step_outcome = racer_pool.run_interleaved(
            number,
            partial(write_intent, running_rollback, running_rollback.fence, number, position=2),
            partial(set_first_step_state, "succeeded"),
        )
        if outcome:
            assert get_commit_order(outcome.value) > get_commit_order(step_outcome.value)
            write_outcome(running_rollback, running_rollback.fence, number, "not_sent", position=2)
        else:
            assert outcome.error_code == OUT_OF_ORDER
        set_first_step_state("running")


def test_attempt_identity_is_immutable_under_concurrent_writes(
    racer_pool: RacePool, running_rollback: Rollback
) -> None:
    @transaction.atomic
    def forge(**columns: Any) -> None:
        set_fence(running_rollback.fence)
        Attempt.objects.filter(rollback=running_rollback).update(**columns)
        log_event(events.ATTEMPT_ENDED, running_rollback)

    @transaction.atomic
    def erase() -> None:
        with connection.cursor() as cursor:
            cursor.execute("DELETE FROM rollbacks_attempt WHERE rollback_id = %s", [running_rollback.pk])

    write_intent(running_rollback, running_rollback.fence, 1)
    identity = Attempt.objects.values(
        "pk", "number", "kind", "part", "idempotency_key", "request_digest", "fence"
    ).get()
    forgeries = [
        {"number": 7},
        {"kind": "compensate"},
        {"part": "other"},
        {"idempotency_key": "other"},
        {"fence": 1000},
    ]
    outcomes = racer_pool.run_simultaneously(
        partial(write_outcome, running_rollback, running_rollback.fence, 1, "succeeded"),
        erase,
        erase,
        *(partial(forge, **forgery) for forgery in forgeries),
    )
    assert [outcome.error_code for outcome in outcomes] == [
        "",
        IMMUTABLE,
        IMMUTABLE,
        *[ATTEMPT_IDENTITY_CHANGED] * len(forgeries),
    ]
    attempt = Attempt.objects.get()
    assert attempt.state == "succeeded"
    assert {name: getattr(attempt, name) for name in identity} == identity


def test_first_final_state_is_permanent(racer_pool: RacePool, running_rollback: Rollback) -> None:
    states = ["succeeded", "failed", "cancelled", "running", "needs_operator", "paused", "succeeded", "failed"]
    outcomes = racer_pool.run_simultaneously(
        *(partial(force_update, running_rollback, state=state) for state in states)
    )
    assert collect_error_codes(outcomes) == {FINAL_STATE_CHANGED}
    committed_states = [
        state
        for _, state in sorted(
            (get_commit_order(outcome.value), requested_state)
            for outcome, requested_state in zip(outcomes, states, strict=True)
            if outcome
        )
    ]
    # In commit order, no other state follows the first final one.
    final_states = [state for state in committed_states if state in {"succeeded", "failed", "cancelled"}]
    running_rollback.refresh_from_db()
    assert set(final_states) == {running_rollback.state}
    assert set(committed_states[committed_states.index(running_rollback.state) :]) == {running_rollback.state}
    # Later attempts to change the state all fail.
    for _ in range(FEW_ROUNDS):
        outcomes = racer_pool.run_simultaneously(
            *(partial(force_update, running_rollback, state=state) for state in set(states) - {running_rollback.state})
        )
        assert collect_error_codes(outcomes) == {FINAL_STATE_CHANGED}
        assert not any(outcomes)


class IntentCountingProxy(BaseHTTPRequestHandler):
    """Proxies requests to a simulator. Before each write request, counts the committed intents in Postgres."""

    upstream_base_url: str
    dsn: str
    intent_counts: list[tuple[str, int]]

    def forward(self) -> None:
        if self.command != "GET":
            with psycopg.connect(self.dsn) as db_connection:
                count_row = db_connection.execute(
                    "SELECT count(*) FROM rollbacks_attempt WHERE state = 'in_flight'"
                ).fetchone()
            self.intent_counts.append((self.path, count_row[0] if count_row else 0))
        body = read_body(self)
        upstream_url = urlsplit(self.upstream_base_url)
        upstream = HTTPConnection(upstream_url.hostname or "", upstream_url.port, timeout=10)
        headers = {name: value for name, value in self.headers.items() if name.lower() != "host"}
        upstream.request(self.command, upstream_url.path + self.path, body, headers)
        response = upstream.getresponse()
        response_body = response.read()
        self.send_response(response.status)
        for name, value in response.getheaders():
            if name.lower() not in {"transfer-encoding", "content-length", "connection"}:
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(response_body)))
        self.end_headers()
        self.wfile.write(response_body)
        upstream.close()

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward

    def log_message(self, *_: Any) -> None:
        """Suppress request logging."""


@pytest.fixture
def hosting_proxy(scenario: Any) -> Iterator[type[IntentCountingProxy]]:
    """Route the hosting connection through an `IntentCountingProxy`."""
    hosting = Connection.objects.get(provider="vercel")
    params = connection.get_connection_params()
    dsn = psycopg.conninfo.make_conninfo(**{name: params[name] for name in CONNECTION_PARAMS if params.get(name)})
    handler_class = type(
        "HostingProxy", (IntentCountingProxy,), {"upstream_base_url": hosting.base_url, "dsn": dsn, "intent_counts": []}
    )
    server = LocalThreadingHTTPServer(("127.0.0.1", 0), handler_class)
    Thread(target=server.serve_forever, daemon=True).start()
    redirect_connection(hosting, base_url=f"http://127.0.0.1:{server.server_port}")
    yield handler_class
    server.shutdown()
    server.server_close()


def test_intent_is_committed_before_provider_receives_request(
    racer_pool: RacePool, scenario: Any, hosting_proxy: type[IntentCountingProxy]
) -> None:
    rollback = scenario.approve(scenario.propose())

    def advance_until_request_sent(run: Rollback) -> bool:
        racer_pool.run_simultaneously(*[partial(loop.advance, run.pk)] * 4)
        run.refresh_from_db()
        return bool(hosting_proxy.intent_counts)

    scenario.run(rollback, until=advance_until_request_sent)
    assert hosting_proxy.intent_counts
    assert [intent_count for _, intent_count in hosting_proxy.intent_counts] == [1] * len(hosting_proxy.intent_counts)
