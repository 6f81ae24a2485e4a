"""A process exits when running out of memory would otherwise leave it hung."""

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
    return subprocess.run([sys.executable, "-c", SCRIPT_PRELUDE + code], cwd=ROOT, capture_output=True, timeout=90)


def test_memory_error_at_thread_start_exits_process() -> None:
    result = run_script("WithoutMemory().start()")
    assert (result.returncode, result.stderr) == (EXIT_OUT_OF_MEMORY, OUT_OF_MEMORY_MESSAGE)


def test_forked_process_inherits_watcher() -> None:
    result = run_script("""
import warnings
warnings.simplefilter("ignore", DeprecationWarning)  # for a fork while the watchdog's thread runs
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


def test_process_exits_even_if_its_log_is_unwritable() -> None:
    result = run_script("os.close(2); RaisesOnDelete(); WithoutMemory().start()")
    assert result.returncode == EXIT_OUT_OF_MEMORY


def test_memory_error_while_accepting_a_connection_exits_web_process() -> None:
    result = run_script("""
import django, socket, uvicorn
django.setup()
from apps.portal.http import lifespan

async def application(scope, receive, send):
    await lifespan.handle_lifespan(receive, send)

def create_protocol(**options):
    raise MemoryError

lifespan._get_startup_error = lambda: ""
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
uvicorn.Server(uvicorn.Config(application, http=create_protocol)).run([listener])
""")
    assert result.returncode == EXIT_OUT_OF_MEMORY


def test_other_event_loop_errors_are_logged_without_exiting() -> None:
    result = run_script("""
import asyncio
loop = asyncio.new_event_loop()
loop.set_exception_handler(thread_watchdog.handle_loop_exception)
loop.call_exception_handler({"exception": ValueError("reported as usual")})
""")
    assert result.returncode == 0
    assert b"ValueError: reported as usual" in result.stderr
