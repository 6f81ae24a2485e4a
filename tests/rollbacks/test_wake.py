"""A hint leaves first. With the broker away it is tried once, the others are dropped, and no process waits for them."""

import os
import socket
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import pytest

from apps.approvals.events import GRANTED
from apps.communications.notifications import dispatcher
from apps.rollbacks import wake
from rollback_portal.instance.data_dir import ROOT
from tests.rollbacks.conftest import ONLY_HOSTING

MANY = 20
SEND = f"""
import sys, uuid, django
django.setup()
import rollback_portal.celery
from apps.rollbacks.wake import messenger
for _ in range({MANY}):
    messenger.waiting.put(uuid.uuid4())
messenger.take(uuid.uuid4())
"""


class Broker:
    """Takes connections and never answers: it closes them at once, or holds them for ever."""

    def __init__(self, path: Path, *, hangs: bool) -> None:
        self.address, self.held, self.tries = f"unix://{path}?db=0", [], 0
        self._hangs, self._ear = hangs, socket.socket(socket.AF_UNIX)
        self._ear.bind(str(path))
        self._ear.listen(MANY * 10)
        self.called = threading.Event()
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        while True:
            try:
                line, _ = self._ear.accept()
            except OSError:
                return
            self.tries += 1
            self.called.set()
            self.held.append(line) if self._hangs else line.close()

    def close(self) -> None:
        self._ear.shutdown(socket.SHUT_RDWR)
        self._ear.close()
        for line in self.held:
            line.close()


def begin(code: str, address: str) -> "subprocess.Popen[str]":
    env = {**os.environ, "REDIS_URL": address, "PYTHONPATH": str(ROOT)}
    return subprocess.Popen([sys.executable, "-c", code], env=env, stdin=subprocess.PIPE, text=True)


def test_a_process_ends_while_a_hint_is_still_being_tried(tmp_path: Path) -> None:
    """It is told to end when the broker has been called, and ends without trying the other hints."""
    hangs = Broker(tmp_path / "b.sock", hangs=True)
    with begin(SEND + "sys.stdin.readline()", hangs.address) as process:
        assert hangs.called.wait(300)
        process.communicate("\n")
    hangs.close()
    assert process.returncode == 0
    assert hangs.tries == 1


def test_hints_behind_one_that_fails_are_dropped_untried(tmp_path: Path) -> None:
    closes = Broker(tmp_path / "b.sock", hangs=False)
    with begin(SEND + "messenger.waiting.join()", closes.address) as process:
        process.communicate()
    closes.close()
    assert process.returncode == 0
    assert closes.tries == 1


def test_the_hint_of_the_last_vote_leaves_before_anybody_is_told(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    rollback, happened = stage.propose(ONLY_HOSTING), []
    monkeypatch.setattr(wake.messenger, "take", happened.append)
    monkeypatch.setitem(dispatcher.TOLD, GRANTED.name, lambda event: happened.append(event.kind))
    stage.approve(rollback)
    assert happened == [rollback.pk, GRANTED.name]
