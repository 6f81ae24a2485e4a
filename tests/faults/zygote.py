"""A fork server with everything imported, no open connections and no threads; forks worker and web processes.

`python -m tests.faults.zygote` reads one JSON command per line from stdin, `{"fork": role, "log": path, "env": {…},
"options": {…}}`, and responds with `{"pid": …}`. When a child exits it writes `{"ended": pid, "code": …}` (negative for
a signal). A restart takes milliseconds instead of the seconds needed to import Django.
"""

from __future__ import annotations

import contextlib
import faulthandler
import gc
import json
import os
import selectors
import signal
import sys
import traceback
from typing import Any

from tests.faults import roles


def main() -> None:
    """Serve commands until stdin closes, then kill all remaining children."""
    roles.preload_modules()
    gc.freeze()  # otherwise GC in a child would copy every shared page
    wakeup_read, wakeup_write = os.pipe()
    for fd in (wakeup_read, wakeup_write):
        os.set_blocking(fd, False)
    signal.set_wakeup_fd(wakeup_write, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C
    _send({"ready": os.getpid()})
    _serve(wakeup_read)


def _serve(wakeup_read: int) -> None:
    """Fork a child for each command on stdin (fd 0) and reap exited children; SIGCHLD wakes `wakeup_read`."""
    children: set[int] = set()
    buffer = b""
    with selectors.DefaultSelector() as selector:
        selector.register(0, selectors.EVENT_READ)
        selector.register(wakeup_read, selectors.EVENT_READ)
        while True:
            for key, _ in selector.select():
                if key.fd == wakeup_read:
                    with contextlib.suppress(BlockingIOError):
                        os.read(wakeup_read, 4096)
                    continue
                chunk = os.read(0, 65536)
                if not chunk:
                    return _kill_children(children)
                *lines, buffer = (buffer + chunk).split(b"\n")
                for line in lines:
                    children.add(_fork(json.loads(line)))
            _reap(children)


def _fork(command: dict[str, Any]) -> int:
    pid = os.fork()
    if pid == 0:
        _run_child(command)
    _send({"pid": pid})
    return pid


def _run_child(command: dict[str, Any]) -> None:
    """Run the requested role in this fork; never returns."""
    code = 1
    try:
        os.setsid()
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        log = os.open(command["log"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        devnull = os.open(os.devnull, os.O_RDONLY)
        for source, target in ((devnull, 0), (log, 1), (log, 2)):
            os.dup2(source, target)
        os.closerange(3, 256)
        faulthandler.enable()
        roles.set_parent_death_signal()
        code = roles.run_role(command["fork"], command.get("env", {}), command.get("options", {}))
    except SystemExit as exit_error:
        code = exit_error.code if isinstance(exit_error.code, int) else 1
    except BaseException:
        traceback.print_exc()
    finally:
        with contextlib.suppress(Exception):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(code)


def _reap(children: set[int]) -> None:
    """Report the exit code of each child that has exited, without blocking."""
    for pid in list(children):
        reaped_pid, status = os.waitpid(pid, os.WNOHANG)
        if reaped_pid:
            children.discard(pid)
            _send({"ended": pid, "code": os.waitstatus_to_exitcode(status)})


def _kill_children(children: set[int]) -> None:
    for pid in children:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)


def _send(message: dict[str, Any]) -> None:
    os.write(1, json.dumps(message).encode() + b"\n")


if __name__ == "__main__":
    main()
