"""A machine that has run out of something holds a run up, and calls nobody."""

from __future__ import annotations

import errno
import os
import threading
from typing import Any

import pytest

from apps.rollbacks.engine import loop, worker
from apps.rollbacks.engine.loop import is_shortage
from rollback_portal.sdk import http_client
from tests.faults.acting import SAY, advance_for, playbook


def test_a_run_waits_for_handles_and_then_goes_on(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def no_handles(*_: Any) -> None:
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))

    rollback = stage.approve(stage.propose(playbook(SAY)))
    with monkeypatch.context() as exhausted:
        exhausted.setattr(http_client.certificates, "trusting", no_handles)  # it opens the certificates
        http_client._transport.cache_clear()
        loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.lease_owner, rollback.reason) == ("running", "", "")
    assert advance_for(rollback) == "succeeded", rollback.reason


def test_the_poll_outlives_what_nobody_foresaw(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    beaten, times = threading.Event(), iter(range(100))

    def beat() -> None:
        if next(times) == 0:
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE), "/proc/sys/kernel/random/boot_id")
        beaten.set()

    monkeypatch.setattr(worker, "beat", beat)
    monkeypatch.setattr(worker, "PERIODIC_TASKS", [])
    poll = worker.Poll()
    poll.start()
    try:
        assert beaten.wait(20)
    finally:
        poll.stop()


@pytest.mark.parametrize(
    ("error", "passes"),
    [
        (OSError(errno.ENOSPC, "No space left on device"), True),
        (RuntimeError("can't start new thread"), True),
        (MemoryError(), True),
        (PermissionError(errno.EACCES, "Permission denied"), False),
        (RuntimeError("dictionary changed size during iteration"), False),
    ],
)
def test_only_what_passes_is_a_shortage(error: Exception, passes: bool) -> None:
    assert is_shortage(error) is passes
