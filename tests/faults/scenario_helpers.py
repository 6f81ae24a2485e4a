"""Helpers for seeded-bug scenarios: short playbooks, worker threads and a client that records its history."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from django.db import DatabaseError, connection, connections

from apps.core.exceptions import ApplicationError
from apps.rollbacks.engine import loop
from apps.rollbacks.engine import worker as polling
from apps.rollbacks.models import Rollback
from rollback_portal.sdk.contract import Outcome
from tests.faults.collecting import collect, fetch_journal
from tests.faults.evidence import Evidence, Limits, Operation
from tests.faults.patching import replace_attribute

PLAYBOOK_HEADER = """
version: 1
slug: {slug}
name: {slug}
approvals: {{all_of: [founder, client-success-lead], expires_minutes: 10}}
steps:
"""
CHAT_STEP = '  - {name: Tell the team, use: chat.post, with: {text: "Rolling back"}}\n'
ONE_FLAG = "  - {name: Turn it off, use: flags.flags_off, with: {flags: [new-share-links]}}\n"
TWO_FLAGS = "  - {name: Turn both off, use: flags.flags_off, with: {flags: [new-share-links, share-signing-v2]}}\n"
TOGGLE_STEPS = """
  - {name: Hide new links, use: flags.flags_off, with: {flags: [new-share-links]}, turns_on: hiding}
  - {name: Tell the team, use: chat.post, with: {text: "Rolling back"}}
  - {name: Show them again, use: flags.flags_on, with: {flags: [new-share-links]}, turns_off: hiding}
"""
CLEAR_CACHE_STEP = '  - {name: Clear the cache, use: cache.delete_prefix, with: {prefix: "share:"}}\n'
TIMEOUT_SECONDS = 20.0


def build_playbook(steps: str, slug: str = "short") -> str:
    """Return a short playbook that requires two approvers."""
    return PLAYBOOK_HEADER.format(slug=slug) + steps


@dataclass
class Trial:
    """A running scenario: its fixtures and the client operations recorded so far."""

    stage: Any
    settings: Any
    operations: list[Operation] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.settings.ENGINE_LEASE_SECONDS = 0.6
        self.settings.ENGINE_HEARTBEAT_SECONDS = 60.0  # a scenario that needs heartbeats sets its own
        self.settings.ENGINE_CALL_SECONDS = 2.0

    def start_rollback(self, steps: str) -> Rollback:
        """Propose a playbook with these steps and approve it."""
        rollback: Rollback = self.stage.approve(self.stage.propose(build_playbook(steps)))
        return rollback

    def record_operation(self, f: str, action: Callable[[], Any], **value: Any) -> str:
        """Run a client action and record its outcome: ok, fail (definitely rejected) or info (indeterminate)."""
        try:
            response = action()
        except ApplicationError:
            outcome = "fail"
        except DatabaseError:
            connection.close()
            outcome = "info"
        else:
            status = getattr(response, "status_code", 200)
            outcome = "ok" if status < 400 else "fail" if status < 500 else "info"
        name = f"{f}-{len(self.operations)}"
        self.operations.append(Operation("client", name, outcome, f, value, time.monotonic(), time.time()))
        return outcome

    def collect_evidence(self, **limits: float) -> Evidence:
        """Return the checker's evidence for this scenario; `limits` overrides the default time limits."""
        outside = self.stage.outside
        states = {slug: outside.state(slug) for slug in ("vercel", "launchdarkly")}
        journal = fetch_journal(outside)
        return collect(journal=journal, states=states, operations=self.operations, limits=Limits(**limits))


@dataclass(frozen=True)
class BugScenario:
    """A scenario function and the expected final state of its first run when no bug is seeded."""

    play: Callable[[Trial], Evidence]
    ends: str


SCENARIOS: dict[str, BugScenario] = {}


def register_scenario(name: str, *, ends: str) -> Callable[[Callable[[Trial], Evidence]], Callable[[Trial], Evidence]]:
    """Register the scenario of a bug."""

    def register(play: Callable[[Trial], Evidence]) -> Callable[[Trial], Evidence]:
        SCENARIOS[name] = BugScenario(play, ends)
        return play

    return register


@contextmanager
def background_worker(rollback: Rollback, done_event: threading.Event | None = None) -> Iterator[threading.Thread]:
    """Advance the run in another thread, which sets `done_event` when done and is joined on exit."""

    def advance() -> None:
        try:
            loop.advance(rollback.pk)
        finally:
            connections.close_all()
            if done_event:
                done_event.set()

    thread = threading.Thread(target=advance, name="other worker")
    thread.start()
    try:
        yield thread
    finally:
        thread.join(TIMEOUT_SECONDS)
        assert not thread.is_alive(), "The background worker did not finish."


@contextmanager
def intercept_calls(
    provider: type[Any], interceptor: Callable[[Callable[[], Outcome], int], Outcome]
) -> Iterator[None]:
    """Route each provider call through `interceptor`, which receives the call and its 1-based number."""
    original, lock, numbers = provider.apply, threading.Lock(), iter(range(1, 1000))

    def apply(self: Any, *args: Any) -> Outcome:
        with lock:
            number = next(numbers)
        return interceptor(lambda: original(self, *args), number)

    with replace_attribute(provider, "apply", apply):
        yield


def wait_for_event(event: threading.Event) -> None:
    """Wait for an event, and fail on timeout."""
    assert event.wait(TIMEOUT_SECONDS), "Timed out waiting for the event."


def advance_for(rollback: Rollback, seconds: float = TIMEOUT_SECONDS) -> str:
    """Poll and advance like a worker until the run is idle or the timeout expires; return its state."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if rollback.pk in polling.list_due_run_ids():
            loop.advance(rollback.pk)
        rollback.refresh_from_db()
        if rollback.state not in {"queued", "running", "cancelling"}:
            break
        time.sleep(0.05)  # poll interval
    return rollback.state


def wait_until_due(rollback: Rollback) -> None:
    """Wait until a worker's poll would pick up the run again."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while rollback.pk not in polling.list_due_run_ids():
        assert time.monotonic() < deadline, "Timed out waiting for the run to become due."
        time.sleep(0.05)  # poll interval
