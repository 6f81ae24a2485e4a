"""Resource exhaustion on a worker delays a run without involving an operator."""

from __future__ import annotations

import errno
import os
import threading
from typing import Any

import pytest

from apps.rollbacks.engine import loop, worker
from apps.rollbacks.engine.loop import is_resource_exhaustion
from rollback_portal.sdk import http_client
from tests.faults.scenario_helpers import CHAT_STEP, advance_for, build_playbook

pytestmark = pytest.mark.core


def test_run_continues_after_file_descriptor_exhaustion(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def raise_emfile(*_: Any) -> None:
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))

    rollback = scenario.approve(scenario.propose(build_playbook(CHAT_STEP)))
    with monkeypatch.context() as patch:
        patch.setattr(http_client.certificates, "create_ssl_context", raise_emfile)  # it opens the CA files
        http_client._get_transport.cache_clear()
        loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.lease_owner, rollback.reason) == ("running", "", "")
    assert advance_for(rollback) == "succeeded", rollback.reason


def test_poller_survives_unexpected_error(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    heartbeat_sent, call_counter = threading.Event(), iter(range(100))

    def beat() -> None:
        if next(call_counter) == 0:
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE), "/proc/sys/kernel/random/boot_id")
        heartbeat_sent.set()

    monkeypatch.setattr(worker, "write_heartbeat", beat)
    monkeypatch.setattr(worker, "list_periodic_tasks", list)
    poll = worker.Poller()
    poll.start()
    try:
        assert heartbeat_sent.wait(20)
    finally:
        poll.stop()


@pytest.mark.parametrize(
    ("error", "is_transient"),
    [
        (OSError(errno.ENOSPC, "No space left on device"), True),
        (RuntimeError("can't start new thread"), True),
        (MemoryError(), True),
        (PermissionError(errno.EACCES, "Permission denied"), False),
        (RuntimeError("dictionary changed size during iteration"), False),
    ],
)
def test_only_transient_errors_count_as_resource_exhaustion(error: Exception, is_transient: bool) -> None:
    assert is_resource_exhaustion(error) is is_transient
