"""Short worker and provider scenarios; each passes unless its bug is seeded."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any
from uuid import uuid4

from django.db import DatabaseError

from apps.core.clock import database_now
from apps.rollbacks import events
from apps.rollbacks.engine import attempts, loop
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.models import Attempt
from apps.rollbacks.states import AttemptState
from apps.rollbacks.transitions import transition_attempt
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.adapters.slack.provider import Slack
from rollback_portal.adapters.upstash.provider import Upstash
from rollback_portal.sdk.contract import Outcome
from tests.faults.evidence import Evidence
from tests.faults.patching import replace_attribute
from tests.faults.scenario_helpers import (
    CHAT_STEP,
    CLEAR_CACHE_STEP,
    ONE_FLAG,
    TWO_FLAGS,
    Trial,
    advance_for,
    background_worker,
    intercept_calls,
    register_scenario,
    wait_for_event,
    wait_until_due,
)


@register_scenario("no-fence", ends="succeeded")
def stalled_worker_resumes_after_takeover(trial: Trial) -> Evidence:
    """A worker stalls after receiving a response and resumes after another has finished the run."""
    rollback = trial.start_rollback(CHAT_STEP)
    responded, finished = threading.Event(), threading.Event()

    def stall_first_call(call: Callable[[], Outcome], number: int) -> Outcome:
        outcome = call()
        if number == 1:
            responded.set()
            wait_for_event(finished)
        return outcome

    with intercept_calls(Slack, stall_first_call), background_worker(rollback):
        wait_for_event(responded)
        try:
            advance_for(rollback)
        finally:
            finished.set()
    return trial.collect_evidence()


@register_scenario("two-open-attempts", ends="succeeded")
def one_lease_in_two_threads(trial: Trial) -> Evidence:
    """Two threads share one lease, observe simultaneously and both try to send."""
    rollback = trial.start_rollback(CHAT_STEP)
    # Rate-limit the first attempt, so that the step is due for a retry.
    trial.stage.outside.inject_fault("status", slug="slack", path="postMessage", status=429)
    trial.stage.run(rollback, until=lambda run: run.attempts.exists())
    wait_until_due(rollback)
    barrier, second_ends = threading.Barrier(2), threading.Event()
    lease = leases.acquire(rollback.pk)
    original = attempts.failpoint

    def synchronise(name: str) -> None:
        original(name)
        # Hold each thread after it has observed the provider until both have done so.
        if name == "observed":
            barrier.wait(5)

    def delay_first_call(call: Callable[[], Outcome], number: int) -> Outcome:
        if number == 1:
            wait_for_event(second_ends)
        second_ends.set()
        return call()

    with (
        replace_attribute(loop, "acquire", lambda _: lease),
        replace_attribute(attempts, "failpoint", synchronise),
        intercept_calls(Slack, delay_first_call),
        background_worker(rollback, second_ends),
        background_worker(rollback, second_ends),
    ):
        wait_for_event(second_ends)
    return trial.collect_evidence()


@register_scenario("two-effects", ends="succeeded")
def second_success_is_recorded(trial: Trial) -> Evidence:
    """A worker records a second success for a completed part without sending anything."""
    rollback = trial.start_rollback(TWO_FLAGS)
    # Rate-limit the second flag, so that the run stays active after the first flag is done.
    trial.stage.outside.inject_fault("status", slug="launchdarkly", path="share-signing-v2", status=429, retry_after=1)
    trial.stage.run(rollback, until=lambda run: run.attempts.filter(state="rejected").exists())
    lease = leases.acquire(rollback.pk)
    assert lease
    duplicate = Attempt.objects.get(rollback=rollback, part="new-share-links")
    duplicate.pk = uuid4()
    duplicate.number += 1
    duplicate.state = AttemptState.IN_FLIGHT
    duplicate.fence = lease.fence
    with leases.fenced(lease) as run:
        duplicate.intended_at, duplicate.finished_at = database_now(), None
        duplicate.save(force_insert=True)
        details: dict[str, Any] = {
            "position": 1,
            "name": "once more",
            "provider": "LaunchDarkly",
            "number": duplicate.number,
        }
        record_event(events.ATTEMPT_INTENDED, run, by=SYSTEM, incident=run.incident_id, **details)
    try:
        _finish_attempt(lease, duplicate, AttemptState.SUCCEEDED)
    except DatabaseError:  # expected: the worker must record that nothing was sent
        _finish_attempt(lease, Attempt.objects.get(pk=duplicate.pk), AttemptState.NOT_SENT)
    leases.release(lease, 0.0)
    trial.stage.run(rollback)
    return trial.collect_evidence()


def _finish_attempt(lease: leases.Lease, attempt: Attempt, state: AttemptState) -> None:
    """Move the attempt to `state` and write its audit event under the lease, as a worker would."""
    with leases.fenced(lease) as run:
        transition_attempt(attempt, state, message="It says so.")
        details: dict[str, Any] = {"position": 1, "message": "It says so.", "outcome": state, "number": attempt.number}
        record_event(events.ATTEMPT_ENDED, run, by=SYSTEM, incident=run.incident_id, **details)


@register_scenario("retry-without-looking", ends="succeeded")
def response_is_lost_after_effect(trial: Trial) -> Evidence:
    """The message is posted, and the connection is reset before the response."""
    rollback = trial.start_rollback(CHAT_STEP)
    trial.stage.outside.inject_fault("reset_after", slug="slack", path="postMessage")
    advance_for(rollback)
    return trial.collect_evidence()


@register_scenario("call-before-intent", ends="succeeded")
def provider_is_slow(trial: Trial) -> Evidence:
    """The call takes a while, so that it shows whether its intent was committed before."""
    rollback = trial.start_rollback(CHAT_STEP)
    trial.stage.outside.update_settings("slack", latency_ms=150)
    advance_for(rollback)
    return trial.collect_evidence()


@register_scenario("http-retries", ends="succeeded")
def response_is_lost_twice(trial: Trial) -> Evidence:
    """The provider posts the message and resets the connection on each of two requests."""
    rollback = trial.start_rollback(CHAT_STEP)
    trial.stage.outside.inject_fault("reset_after", slug="slack", path="postMessage", times=2)
    advance_for(rollback)
    return trial.collect_evidence()


@register_scenario("one-look", ends="succeeded")
def provider_returns_stale_state(trial: Trial) -> Evidence:
    """The flag is changed, the response is lost, and the next two reads are stale."""
    rollback = trial.start_rollback(ONE_FLAG)
    trial.stage.outside.inject_fault("stale", slug="launchdarkly", reads=True, times=2)
    trial.stage.outside.inject_fault("reset_after", slug="launchdarkly")
    advance_for(rollback)
    return trial.collect_evidence()


@register_scenario("record-after-commit", ends="succeeded")
def run_without_faults(trial: Trial) -> Evidence:
    """Nothing goes wrong."""
    rollback = trial.start_rollback(CHAT_STEP)
    advance_for(rollback)
    return trial.collect_evidence()


@register_scenario("heartbeat-without-progress", ends="succeeded")
def provider_call_hangs(trial: Trial) -> Evidence:
    """A worker hangs in a call while still sending heartbeats; another must be able to take over."""
    trial.settings.ENGINE_HEARTBEAT_SECONDS = 0.1
    trial.settings.ENGINE_CALL_SECONDS = 0.8
    rollback = trial.start_rollback(CLEAR_CACHE_STEP)
    hanging, collected = threading.Event(), threading.Event()
    original_phase = leases.Heartbeat.start_phase

    def hang_once(call: Callable[[], Outcome], number: int) -> Outcome:
        if number == 1:
            hanging.set()
            wait_for_event(collected)
        return call()

    short_deadlines = replace_attribute(
        leases.Heartbeat, "start_phase", lambda heartbeat, seconds: original_phase(heartbeat, seconds / 20)
    )
    with short_deadlines, intercept_calls(Upstash, hang_once), background_worker(rollback):
        wait_for_event(hanging)
        try:
            advance_for(rollback, 4)
            if rollback.fence > 1:  # lease was taken over
                advance_for(rollback)
            evidence = trial.collect_evidence(heal_seconds=1.5)
        finally:
            collected.set()
    return evidence
