"""A frozen process is killed by its supervisor or health check, and a worker with stuck threads exits by itself."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest

from apps.portal.monitoring import worker_watchdog
from apps.rollbacks.engine import self_test, worker
from apps.rollbacks.lease import lease
from apps.rollbacks.models import Worker
from rollback_portal.instance import liveness
from rollback_portal.instance.data_dir import ROOT
from tests.instance.driver import LIVENESS_SCRIPT
from tests.instance.watching import SupervisorProcess, has_exited, wait_for_pid
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def poller(monkeypatch: pytest.MonkeyPatch) -> Iterator[worker.Poller]:
    """A poller without periodic tasks that has not been started."""
    monkeypatch.setattr(worker, "list_periodic_tasks", list)
    poller = worker.Poller()
    yield poller
    poller.executor.shutdown(cancel_futures=True)


def wait_for_report(liveness_file: Path) -> None:
    wait_until(lambda: liveness_file.exists() and liveness_file.read_text(), description="the liveness file")


def hold_lease(overdue_seconds: float) -> lease.Heartbeat:
    """Return the heartbeat of a run whose phase should have ended `overdue_seconds` ago."""
    heartbeat = lease.Heartbeat(lease.Lease(uuid4(), uuid4(), 1, "owner"))
    heartbeat.start_phase(-overdue_seconds)
    return heartbeat


def test_supervisor_replaces_a_suspended_worker(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("monitored", data_dir, clean_env) as supervisor:
        old_pid = wait_for_pid(supervisor.data_dir, "worker")
        wait_for_report(supervisor.data_dir.run / "worker.alive")
        os.kill(old_pid, signal.SIGSTOP)
        wait_until(lambda: wait_for_pid(supervisor.data_dir, "worker") != old_pid)
        assert has_exited(old_pid)


def test_monitor_counts_only_consecutive_missed_checks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(liveness, "INTERVAL_SECONDS", 0)
    liveness_file = tmp_path / "alive"
    liveness_file.touch()  # left by the previous process
    monitor = liveness.LivenessMonitor(liveness_file)
    assert not any(monitor.is_frozen() for _ in range(liveness.MAX_MISSED_STARTUP_CHECKS - 1))
    for modified_at in (2000, 1000):  # a clock that moves backwards is not a hang
        os.utime(liveness_file, (modified_at, modified_at))
        assert not any(monitor.is_frozen() for _ in range(liveness.MAX_MISSED_CHECKS))
    assert monitor.is_frozen()


def test_container_check_kills_a_suspended_worker_but_not_one_without_postgres(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(liveness, "INTERVAL_SECONDS", 0)
    liveness_file, heartbeat_file = tmp_path / "alive", tmp_path / "beat"
    with subprocess.Popen([sys.executable, "-c", LIVENESS_SCRIPT, liveness_file], cwd=ROOT) as process:
        try:
            wait_for_report(liveness_file)
            assert liveness.check_container(liveness_file, heartbeat_file)
            heartbeat_file.touch()
            assert not liveness.check_container(liveness_file, heartbeat_file)
            process.send_signal(signal.SIGSTOP)
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
            os.utime(liveness_file, (0, 0))
            assert liveness.check_container(liveness_file, heartbeat_file)
            assert process.wait(30) == -signal.SIGKILL
        finally:
            process.kill()


def test_container_check_never_kills_a_process_that_reused_the_pid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(liveness, "INTERVAL_SECONDS", 0)
    liveness_file = tmp_path / "alive"
    with subprocess.Popen(["/bin/sleep", "1000"]) as process:
        liveness_file.write_text(f"{process.pid} another start time")
        os.utime(liveness_file, (0, 0))
        assert liveness.check_container(liveness_file, tmp_path / "beat")
        process.terminate()
        assert process.wait(30) == -signal.SIGTERM


def test_container_check_spares_a_worker_after_a_clock_jump(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    liveness_file = tmp_path / "alive"
    liveness.report_alive(liveness_file)
    os.utime(liveness_file, (0, 0))
    monkeypatch.setattr(liveness, "time", SimpleNamespace(time=time.time, sleep=lambda _: liveness_file.touch()))
    assert not liveness._is_frozen(liveness_file)


def test_poller_runs_the_self_test_in_its_first_round(poller: worker.Poller, transactional_db: None) -> None:
    poller.start()
    try:
        wait_until(Worker.objects.filter(self_test_passed_at__isnull=False).exists, timeout=self_test.INTERVAL_SECONDS)
    finally:
        poller.stop()
        poller.loop_threads[0].join(30)


def test_unfinished_self_test_is_neither_awaited_nor_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(self_test, "INTERVAL_SECONDS", 0)
    executor = Mock()
    future = executor.submit.return_value
    future.done.return_value = future.cancelled.return_value = False
    scheduler = self_test.SelfTestScheduler(executor)

    scheduler.submit_if_due()
    scheduler.submit_if_due()
    future.result.assert_not_called()  # it would block the poller
    assert executor.submit.call_count == 1

    future.done.return_value = True
    scheduler.submit_if_due()
    assert executor.submit.call_count == 2


def test_stuck_executor_is_a_hang_unless_a_run_is_making_progress(
    poller: worker.Poller, monkeypatch: pytest.MonkeyPatch, settings: Any
) -> None:
    monkeypatch.setattr(worker_watchdog, "MAX_STALL_SECONDS", 0)
    monkeypatch.setattr(self_test, "run_self_test", lambda: True)
    settings.ENGINE_POLL_SECONDS = 600
    released = threading.Event()
    try:
        for _ in range(worker.MAX_CONCURRENT_RUNS):
            poller.executor.submit(released.wait)
        assert not worker_watchdog.diagnose_hang(poller)
        poller.self_test.submit_if_due()
        assert worker_watchdog.diagnose_hang(poller)
        with hold_lease(overdue_seconds=-300):
            assert not worker_watchdog.diagnose_hang(poller)
    finally:
        released.set()
    wait_until(lambda: not worker_watchdog.diagnose_hang(poller))


def test_one_stuck_run_fails_the_self_test_and_is_a_hang(poller: worker.Poller, transactional_db: None) -> None:
    worker.write_heartbeat()
    with hold_lease(overdue_seconds=1):
        assert not worker_watchdog.diagnose_hang(poller)
    with hold_lease(overdue_seconds=self_test.MAX_OVERDUE_SECONDS + 1):
        assert worker_watchdog.diagnose_hang(poller)
        assert not self_test.run_self_test()
    assert Worker.objects.get().self_test_failure == self_test.WorkerStatus.STUCK


def test_stuck_polling_thread_is_a_hang_except_during_shutdown(poller: worker.Poller) -> None:
    poller.polled_at -= 3600
    assert worker_watchdog.diagnose_hang(poller)
    poller.stopping.set()
    assert not worker_watchdog.diagnose_hang(poller)


def test_watchdog_exits_only_after_consecutive_failed_checks(
    poller: worker.Poller, monkeypatch: pytest.MonkeyPatch, settings: Any, tmp_path: Path
) -> None:
    settings.WORKER_LIVENESS_FILE = str(tmp_path / "alive")
    diagnoses = iter(["stuck", "stuck", "", "stuck", "stuck", "stuck", "stuck", "unused"])
    reachability = iter([False, True])  # it does not exit during a Postgres outage
    monkeypatch.setattr(worker_watchdog, "_is_database_reachable", lambda: next(reachability))
    monkeypatch.setattr(worker_watchdog, "diagnose_hang", lambda _: next(diagnoses))
    monkeypatch.setattr(liveness, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(os, "_exit", sys.exit)
    with pytest.raises(SystemExit) as exc_info:
        worker_watchdog._watch(poller)
    assert (exc_info.value.code, list(diagnoses)) == (worker_watchdog.EXIT_HUNG, ["unused"])
    assert (tmp_path / "alive").read_text().startswith(f"{os.getpid()} ")
