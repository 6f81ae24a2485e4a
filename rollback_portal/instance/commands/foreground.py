"""Runs a command in the caller's terminal and lets it handle Ctrl-C."""

import signal
import subprocess
from collections.abc import Mapping, Sequence
from types import FrameType

from rollback_portal.instance import processes
from rollback_portal.instance.data_dir import ROOT

FORWARDED_SIGNALS = (signal.SIGTERM, signal.SIGHUP)


def run_in_foreground(command: Sequence[str], env: Mapping[str, str]) -> int:
    """Run the command to completion and return its exit code (128 + the signal number if it was killed)."""
    process = subprocess.Popen(
        command, cwd=ROOT, env=dict(env), preexec_fn=processes.build_parent_death_hook(signal.SIGTERM)
    )

    def forward_signal(number: int, _frame: FrameType | None) -> None:
        process.send_signal(number)

    # The terminal also sends Ctrl-C to the command, which decides how to handle it.
    previous_handlers = {}
    previous_handlers[signal.SIGINT] = signal.signal(signal.SIGINT, lambda *_: None)
    for signum in FORWARDED_SIGNALS:
        previous_handlers[signum] = signal.signal(signum, forward_signal)
    try:
        code = process.wait()
    finally:
        for signum, handler in previous_handlers.items():
            signal.signal(signum, handler)
    # Popen reports death by signal N as -N; shells report it as 128 + N.
    return code if code >= 0 else 128 - code
