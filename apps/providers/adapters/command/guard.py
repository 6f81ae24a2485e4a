"""Leads the group of one command, and ends the group as soon as whoever started it is gone, even by a `kill -9`.

It is run as a program, by Python alone: `guard.py LINE GRACE PROGRAM ARGUMENT…`. LINE is the number of a socket that
nobody but its starter holds the other end of. It ends as the command has ended.
"""

import _thread
import os
import signal
import sys
import time

CANNOT_START = 126
IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)  # and by every program it starts, if nobody says otherwise


def main(line: int, grace: float, command: list[str]) -> None:
    """Run the command to its end."""
    os.set_inheritable(line, False)
    signal.signal(signal.SIGTERM, lambda *_: None)  # it is meant for the command; this process ends after it
    try:
        child = os.posix_spawn(command[0], command, os.environ, setsigdef=IGNORED_BY_PYTHON)
    except OSError as error:
        os.write(line, str(error.errno).encode())
        os._exit(CANNOT_START)
    _thread.start_new_thread(end_with_the_starter, (line, grace))
    _, status = os.waitpid(child, 0)
    ended_by = os.WTERMSIG(status) if os.WIFSIGNALED(status) else 0
    if not ended_by:
        os._exit(os.waitstatus_to_exitcode(status))
    if ended_by != signal.SIGKILL:
        signal.signal(ended_by, signal.SIG_DFL)
    os.kill(os.getpid(), ended_by)


def end_with_the_starter(line: int, grace: float) -> None:
    """Wait until the other end is closed; then ask the group to end, and end it."""
    os.read(line, 1)
    os.killpg(0, signal.SIGTERM)
    time.sleep(grace)  # cut short when the command ends: `main` then ends this process
    os.killpg(0, signal.SIGKILL)


if __name__ == "__main__":
    main(int(sys.argv[1]), float(sys.argv[2]), sys.argv[3:])
