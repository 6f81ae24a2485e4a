"""A thread that dies during startup terminates its process, which would otherwise hang."""

from __future__ import annotations

import subprocess
import sys

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.thread_watchdog import EXIT_OUT_OF_MEMORY, OUT_OF_MEMORY_MESSAGE

SCRIPT_PRELUDE = """
import os, sys, threading
from rollback_portal.instance import thread_watchdog

class WithoutMemory(threading.Thread):
    def _bootstrap(self):  # the first code that a new thread runs
        raise MemoryError

class RaisesOnDelete:
    def __del__(self):
        raise ValueError("reported as usual")

thread_watchdog.install()
"""


def run_script(code: str) -> subprocess.CompletedProcess[bytes]:
    """Run `code` in a subprocess with `thread_watchdog.install()` installed."""
    return subprocess.run([sys.executable, "-c", SCRIPT_PRELUDE + code], cwd=ROOT, capture_output=True, timeout=30)


def test_memory_error_at_thread_start_exits_process() -> None:
    result = run_script("WithoutMemory().start()")
    assert (result.returncode, result.stderr) == (EXIT_OUT_OF_MEMORY, OUT_OF_MEMORY_MESSAGE)


def test_forked_process_inherits_watcher() -> None:
    result = run_script("""
child = os.fork()
if not child:
    WithoutMemory().start()
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
""")
    assert (result.returncode, result.stderr) == (EXIT_OUT_OF_MEMORY, OUT_OF_MEMORY_MESSAGE)


def test_other_unraisable_errors_are_logged_without_exiting() -> None:
    command = [sys.executable, "-c", SCRIPT_PRELUDE + "RaisesOnDelete()\ninput()"]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as child:
        assert child.stderr
        assert any(b"ValueError: reported as usual" in line for line in child.stderr)
        child.communicate(b"\n", timeout=30)
    assert child.returncode == 0
