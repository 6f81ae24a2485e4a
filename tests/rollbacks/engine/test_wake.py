"""Wake-up hints are sent first. If the broker is down, one is tried, the rest are dropped, and nothing blocks."""

import os
import socket
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import pytest

from apps.approvals.events import GRANTED
from apps.rollbacks import wake
from apps.timeline.consumers import HANDLERS, EventHandler
from rollback_portal.instance.data_dir import ROOT
from tests.rollbacks.conftest import ONLY_HOSTING

pytestmark = pytest.mark.slow

HINT_COUNT = 20
SEND_HINTS_SCRIPT = f"""
import sys, uuid, django
django.setup()
import rollback_portal.celery
from apps.rollbacks.wake import hint_sender
for _ in range({HINT_COUNT}):
    hint_sender.pending.put(uuid.uuid4())
hint_sender.enqueue(uuid.uuid4())
"""


class UnresponsiveBroker:
    """Accepts connections but never responds: it either closes them immediately or keeps them open."""

    def __init__(self, path: Path, *, hangs: bool) -> None:
        self.url, self.open_connections, self.connection_count = f"unix://{path}?db=0", [], 0
        self._hangs, self._listener = hangs, socket.socket(socket.AF_UNIX)
        self._listener.bind(str(path))
        self._listener.listen(HINT_COUNT * 10)
        self.connected = threading.Event()
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        while True:
            try:
                client_socket, _ = self._listener.accept()
            except OSError:
                return
            self.connection_count += 1
            self.connected.set()
            self.open_connections.append(client_socket) if self._hangs else client_socket.close()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        for client_socket in self.open_connections:
            client_socket.close()


def start_process(code: str, broker_url: str) -> "subprocess.Popen[str]":
    env = {**os.environ, "REDIS_URL": broker_url, "PYTHONPATH": str(ROOT)}
    return subprocess.Popen([sys.executable, "-c", code], env=env, stdin=subprocess.PIPE, text=True)


def test_process_exits_while_hint_is_in_flight(tmp_path: Path) -> None:
    """The process is asked to exit after it connects to the broker, and does not try the other hints."""
    broker = UnresponsiveBroker(tmp_path / "b.sock", hangs=True)
    with start_process(SEND_HINTS_SCRIPT + "sys.stdin.readline()", broker.url) as process:
        assert broker.connected.wait(300)
        process.communicate("\n")
    broker.close()
    assert process.returncode == 0
    assert broker.connection_count == 1


def test_queued_hints_are_dropped_after_failure(tmp_path: Path) -> None:
    broker = UnresponsiveBroker(tmp_path / "b.sock", hangs=False)
    with start_process(SEND_HINTS_SCRIPT + "hint_sender.pending.join()", broker.url) as process:
        process.communicate()
    broker.close()
    assert process.returncode == 0
    assert broker.connection_count == 1


def test_hint_of_final_vote_is_sent_before_notifications(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback, calls = scenario.propose(ONLY_HOSTING), []
    monkeypatch.setattr(wake.hint_sender, "enqueue", calls.append)
    handler = EventHandler(
        "test", frozenset({GRANTED.name}), lambda events: calls.append(events[0].kind), is_eager=True
    )
    monkeypatch.setitem(HANDLERS, handler.name, handler)
    scenario.approve(rollback)
    assert calls == [rollback.pk, GRANTED.name]
