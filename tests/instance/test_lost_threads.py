"""A thread that dies before it begins ends its process, which else would wait for it for ever."""

from __future__ import annotations

import subprocess
import sys

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.lost_threads import NO_MEMORY, WORDS

BEGINNING = """
import os, sys, threading
from rollback_portal import lost_threads

class WithoutMemory(threading.Thread):
    def _bootstrap(self):  # what the new thread is to run first
        raise MemoryError

class Careless:
    def __del__(self):
        raise ValueError("told as ever")

lost_threads.watch()
"""


def process(does: str) -> subprocess.CompletedProcess[bytes]:
    """Run a process that looks out and then does something."""
    return subprocess.run([sys.executable, "-c", BEGINNING + does], cwd=ROOT, capture_output=True, timeout=30)


def test_whoever_starts_a_thread_that_finds_no_memory_does_not_wait_for_ever() -> None:
    ended = process("WithoutMemory().start()")
    assert (ended.returncode, ended.stderr) == (NO_MEMORY, WORDS)


def test_a_forked_process_looks_out_as_well() -> None:
    ended = process("""
child = os.fork()
if not child:
    WithoutMemory().start()
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
""")
    assert (ended.returncode, ended.stderr) == (NO_MEMORY, WORDS)


def test_other_errors_that_nobody_can_catch_are_told_and_end_nothing() -> None:
    command = [sys.executable, "-c", BEGINNING + "Careless()\ninput()"]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as living:
        assert living.stderr
        assert any(b"ValueError: told as ever" in line for line in living.stderr)
        living.communicate(b"\n", timeout=30)
    assert living.returncode == 0
