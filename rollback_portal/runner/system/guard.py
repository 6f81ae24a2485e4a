"""Process group leader for one command. Kills the group when its parent dies, even from `kill -9`.

Runs in its own interpreter with the arguments `FD GRACE PROGRAM ARGUMENT…`. FD is a socket whose other end only the
parent holds. The process exits with the command's exit code or signal.
"""

import _thread
import os
import select
import signal
import time

EXIT_CANNOT_START = 126
SIGNALS_IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)  # children inherit this unless it is reset


def main(arguments: list[str]) -> None:
    """Run a command as a child process, and kill its process group if our parent dies. Exit as the command did.

    The arguments are `PARENT_FD GRACE_SECONDS PROGRAM…`. PARENT_FD is a socket that closes when the parent exits.
    """
    fd_text, grace_text, *command = arguments
    parent_fd = int(fd_text)
    grace_seconds = float(grace_text)
    os.set_inheritable(parent_fd, False)
    # SIGTERM is sent to the whole process group. Survive it, to pass on the command's exit status.
    signal.signal(signal.SIGTERM, lambda *_: None)
    try:
        child_pid = os.posix_spawn(command[0], command, os.environ, setsigdef=SIGNALS_IGNORED_BY_PYTHON)
    except OSError as error:
        os.write(parent_fd, str(error.errno).encode())  # the parent re-raises it
        os._exit(EXIT_CANNOT_START)
    _thread.start_new_thread(kill_group_on_parent_exit, (parent_fd, grace_seconds))
    _, status = os.waitpid(child_pid, 0)
    if has_parent_exited(parent_fd):
        os.killpg(0, signal.SIGKILL)  # no one else is left to kill descendants that ignored SIGTERM
    _exit_like_child(status)


def _exit_like_child(status: int) -> None:
    """Exit with the exit code in the child's wait status, or die from the signal that killed the child."""
    if not os.WIFSIGNALED(status):
        os._exit(os.waitstatus_to_exitcode(status))

    signal_number = os.WTERMSIG(status)
    if signal_number != signal.SIGKILL:  # the action of SIGKILL cannot be set
        signal.signal(signal_number, signal.SIG_DFL)
    os.kill(os.getpid(), signal_number)


def has_parent_exited(parent_fd: int) -> bool:
    """Return whether the parent has closed its socket. It never writes, so a readable socket means end of file."""
    poller = select.poll()
    poller.register(parent_fd, select.POLLIN)
    return bool(poller.poll(0))


def kill_group_on_parent_exit(parent_fd: int, grace_seconds: float) -> None:
    """Block until the parent closes its end of the socket, then send SIGTERM and SIGKILL to the group."""
    os.read(parent_fd, 1)
    os.killpg(0, signal.SIGTERM)
    time.sleep(grace_seconds)  # cut short if the command exits: `main` then kills the group
    os.killpg(0, signal.SIGKILL)
