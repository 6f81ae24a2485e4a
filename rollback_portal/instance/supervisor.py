"""Process supervisor: starts children, restarts dead or frozen ones with backoff and stops them in order."""

import contextlib
import errno
import os
import selectors
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import IO

from rollback_portal.instance import children, privileges, processes
from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.liveness import LivenessMonitor
from rollback_portal.instance.logs import LogFile
from rollback_portal.instance.terminal import LauncherError, StopRequestedError, print_message
from rollback_portal.timeouts import MAX_TIMEOUT_SCALE, get_timeout_scale

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
SHUTDOWN_TIMEOUT_SECONDS = 4.6  # in total; the documented limit is five seconds
STAGE_TIMEOUTS_SECONDS = (3.5, 1.0, 0.7)  # the last stage gets the remaining time
FORCED_STAGE_TIMEOUT_SECONDS = 0.3  # after a second Ctrl-C
MIN_LAST_STAGE_TIMEOUT_SECONDS = 0.3
MIN_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS = 0.2, 30.0  # before a restart; doubles each time
IDLE_POLL_SECONDS = 3600.0
BACKOFF_RESET_SECONDS = 30.0  # uptime after which the backoff starts over


class SupervisedChild:
    """A child's specification, log and current process."""

    def __init__(self, child: ChildSpec, log: LogFile) -> None:
        self.child = child
        self.log = log
        self.process: subprocess.Popen[bytes] | None = None
        self.started_at = 0.0
        self.backoff = MIN_BACKOFF_SECONDS
        self.restart_at: float | None = None
        self.liveness: LivenessMonitor | None = None

    @property
    def is_alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def gate(self) -> IO[bytes] | None:
        """The pipe on which a held process waits, or None if it was never held or has been released."""
        pipe = self.process.stdin if self.process else None
        return pipe if pipe and not pipe.closed else None

    @property
    def next_action_at(self) -> float | None:
        """The monotonic time of the scheduled restart, or else of the next liveness check."""
        if self.restart_at:
            return self.restart_at
        return self.liveness.next_check_at if self.liveness else None

    def schedule_restart(self) -> None:
        """Schedule a restart after the current backoff, then double the backoff."""
        self.restart_at = time.monotonic() + self.backoff
        self.backoff = min(self.backoff * 2, MAX_BACKOFF_SECONDS)


class Supervisor:
    """A context manager that stops every child it started on exit, also after an exception."""

    def __init__(self, data_dir: DataDir) -> None:
        self._data_dir = data_dir
        self._children: dict[str, SupervisedChild] = {}
        self._stop_requests = 0
        self._interruptible = False
        self._previous_handlers: dict[int, object] = {}
        try:
            self._timeout_scale = get_timeout_scale()
        except ValueError as error:
            raise LauncherError(str(error)) from None

    def __enter__(self) -> "Supervisor":
        """Install the signal handlers, and a socket pair on which every signal wakes the supervisor."""
        self._wakeup_reader, self._wakeup_writer = socket.socketpair()
        for wakeup_socket in (self._wakeup_reader, self._wakeup_writer):
            wakeup_socket.setblocking(False)
        self._previous_wakeup_fd = signal.set_wakeup_fd(self._wakeup_writer.fileno(), warn_on_full_buffer=False)
        for signum in STOP_SIGNALS:
            # Respect nohup, which sets SIGHUP to be ignored.
            if signum == signal.SIGHUP and signal.getsignal(signum) == signal.SIG_IGN:
                continue
            self._previous_handlers[signum] = signal.signal(signum, self._handle_stop_signal)
        # The handler does nothing: installing it is what makes SIGCHLD write to the wakeup fd.
        self._previous_handlers[signal.SIGCHLD] = signal.signal(signal.SIGCHLD, lambda *_: None)
        return self

    def __exit__(self, *_: object) -> None:
        self._interruptible = False
        self._stop_all()
        for signum, handler in self._previous_handlers.items():
            signal.signal(signum, handler)  # type: ignore[arg-type]
        signal.set_wakeup_fd(self._previous_wakeup_fd)
        self._wakeup_reader.close()
        self._wakeup_writer.close()

    def _handle_stop_signal(self, _signum: int, _frame: FrameType | None) -> None:
        self._stop_requests += 1
        if self._interruptible:
            raise StopRequestedError

    # --- starting and waiting ---------------------------------------------------------------

    def start(self, child: ChildSpec, *, held: bool = False) -> None:
        """Start a child and supervise it from now on. A `held` child waits at its start gate for `release_held()`."""
        supervised = SupervisedChild(child, LogFile(self._data_dir.log, child.name))
        self._children[child.name] = supervised
        self._spawn(supervised, held=held)

    def release_held(self) -> None:
        """Let the held children continue. They are not held again when they are restarted."""
        for supervised in self._children.values():
            if gate := supervised.gate:
                with contextlib.suppress(BrokenPipeError), gate:  # the child has exited, which `wait_for` reports
                    gate.write(b"\n")

    def _spawn(self, supervised: SupervisedChild, *, held: bool = False) -> None:
        """Start the child's process, reset its restart and liveness state, and write its PID file."""
        child = supervised.child
        os_user = child.runner
        socket_dir = child.sockets
        if socket_dir and not socket_dir.exists():  # many systems clean up their temp directory
            privileges.make_private_dir(socket_dir, os_user)
        runs_as_other_user = os_user.uid is not None
        working_dir = "/" if runs_as_other_user else ROOT  # another user may have no access to ROOT
        with supervised.log.open() as log, self._open_stdout(child) as output_fd:
            supervised.process = subprocess.Popen(
                child.command,
                cwd=working_dir,
                env={**child.env, "PORTAL_START_HELD": "1"} if held else dict(child.env),
                stdin=subprocess.PIPE if held else subprocess.DEVNULL,
                stdout=output_fd or log,  # most children have no output file of their own
                stderr=log,
                start_new_session=True,  # only we get Ctrl-C, so we control the stop order
                preexec_fn=processes.build_parent_death_hook(child.parent_death_signal),
                **os_user.get_popen_kwargs(),
            )
        supervised.started_at = time.monotonic()
        supervised.restart_at = None
        supervised.liveness = LivenessMonitor(child.liveness_file) if child.liveness_file else None
        processes.write_pid_file(self._data_dir.run, child.name, supervised.process.pid, child.stop_signals)

    @contextlib.contextmanager
    def _open_stdout(self, child: ChildSpec) -> Iterator[int | None]:
        """Yield a file descriptor for the child's output file, or None if its output goes to the log."""
        if child.output is None:
            yield None
            return
        fd = os.open(child.output, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        try:
            yield fd
        finally:
            os.close(fd)

    def run_once(self, child: ChildSpec) -> None:
        """Run a child to completion. Raises LauncherError with its output if it fails."""
        self.start(child)
        self.wait_for_exit(child.name)

    def wait_for_exit(self, name: str, *, or_until: Callable[[], bool] = lambda: False) -> None:
        """Wait for a one-off child, unless it has already completed. Raises LauncherError if it fails."""
        supervised = self._children.get(name)
        if supervised is None:
            return
        while supervised.is_alive:
            if or_until():
                return
            self._wait_for_signal(0.1)
        del self._children[name]
        processes.delete_pid_file(self._data_dir.run, name)
        if supervised.process and supervised.process.returncode:
            # Raise a child's full disk as an OSError, so that it is reported like one in this process.
            disk_full_message = os.strerror(errno.ENOSPC)
            if disk_full_message in supervised.log.tail():
                raise OSError(errno.ENOSPC, disk_full_message)
            message = supervised.log.get_command_error() or self._format_exit_report(supervised)
            raise LauncherError(message)

    def wait_for(
        self, description: str, is_ready: Callable[[], bool], *, timeout: float, required_children: tuple[str, ...]
    ) -> None:
        """Poll until `is_ready()`. Raises LauncherError if a required child exits or after `timeout` seconds.

        PORTAL_TIMEOUT_SCALE multiplies `timeout`.
        """
        timeout *= self._timeout_scale
        deadline = time.monotonic() + timeout
        while True:
            if self._check_interruptibly(is_ready):
                return
            for name in required_children:
                if not self._children[name].is_alive:
                    raise LauncherError(self._format_exit_report(self._children[name]))
            if time.monotonic() > deadline:
                log_tails = "\n".join(self._children[name].log.tail() for name in required_children)
                message = f"timed out after {timeout:.0f}s waiting for {description}. All processes were stopped."
                if self._timeout_scale < MAX_TIMEOUT_SCALE:
                    larger_scale = min(3 * self._timeout_scale, MAX_TIMEOUT_SCALE)
                    message += f" If this machine is slow, set PORTAL_TIMEOUT_SCALE={larger_scale} to wait longer."
                raise LauncherError(f"{message}\n{log_tails}")
            self._wait_for_signal(0.1)  # each check takes CPU time from the process that is starting

    def _check_interruptibly(self, is_ready: Callable[[], bool]) -> bool:
        """Call `is_ready`, allowing a stop signal to interrupt a slow check."""
        if self._stop_requests:
            raise StopRequestedError
        self._interruptible = True  # makes the signal handler raise StopRequestedError
        try:
            return is_ready()
        finally:
            self._interruptible = False

    def _wait_for_signal(self, timeout: float) -> None:
        """Wait up to `timeout` seconds for a signal, including SIGCHLD. Raises StopRequestedError on a stop signal."""
        with selectors.DefaultSelector() as selector:
            selector.register(self._wakeup_reader, selectors.EVENT_READ)
            ready_sockets = selector.select(max(timeout, 0.0))
            if ready_sockets:
                self._wakeup_reader.recv(4096)  # drain the pending wakeups
        if self._stop_requests:
            raise StopRequestedError

    # --- supervising ---

    def supervise(self) -> None:
        """Keep every child running until a stop signal arrives."""
        with contextlib.suppress(StopRequestedError):
            while True:
                self._kill_frozen_children()
                self._restart_dead_children()
                self._rotate_logs()
                due_times = [child.next_action_at for child in self._children.values() if child.next_action_at]
                timeout = IDLE_POLL_SECONDS
                if due_times:
                    timeout = min(due_times) - time.monotonic()
                self._wait_for_signal(timeout)

    def _kill_frozen_children(self) -> None:
        """Kill unresponsive children so that they are restarted. Uses SIGKILL, as they cannot handle a signal."""
        for supervised in self._children.values():
            if not supervised.process or not supervised.is_alive:
                continue
            if supervised.liveness and supervised.liveness.is_frozen():
                print_message(f"{supervised.child.name} is not responding. Killing it.")
                processes.send_signal(supervised.process.pid, signal.SIGKILL)

    def _rotate_logs(self) -> None:
        for supervised in self._children.values():
            with contextlib.suppress(OSError):  # no disk space; retried on the next pass
                supervised.log.rotate()

    def _restart_dead_children(self) -> None:
        """Schedule a restart for each child that has just exited, and restart those whose backoff has elapsed."""
        now = time.monotonic()
        for supervised in self._children.values():
            if supervised.is_alive:
                continue
            if supervised.process and supervised.process.returncode in supervised.child.final_exit_codes:
                continue
            if supervised.restart_at is None:
                ran_stably = now - supervised.started_at > BACKOFF_RESET_SECONDS
                if ran_stably:
                    supervised.backoff = MIN_BACKOFF_SECONDS
                supervised.schedule_restart()
                print_message(
                    f"{supervised.child.name} {_describe_exit(supervised)}. Restarting. See {supervised.log.path}"
                )
            elif supervised.restart_at <= now:
                self._restart(supervised)

    def _restart(self, supervised: SupervisedChild) -> None:
        """Restart a dead child, or back off again if the machine is out of disk space, memory or processes."""
        try:
            self._spawn(supervised)
        except OSError as error:
            if supervised.is_alive:  # only the PID file could not be written
                return
            supervised.schedule_restart()
            print_message(f"Could not start {supervised.child.name} ({error.strerror}). Retrying.")

    def _format_exit_report(self, supervised: SupervisedChild) -> str:
        summary = f"{supervised.child.name} {_describe_exit(supervised)}"
        log = supervised.log
        return f"{summary}. All processes were stopped. Last lines of {log.path}:\n{log.tail()}"

    # --- stopping ---

    def _stop_all(self) -> None:
        """Stop the children in stages, from the application to Postgres, killing those that do not exit in time."""
        deadline = time.monotonic() + SHUTDOWN_TIMEOUT_SECONDS
        for supervised in self._children.values():
            if supervised.process and supervised.gate:
                supervised.process.kill()  # it has taken no work, and may not handle a gentler signal while it waits
        for stage in range(len(children.SHUTDOWN_STAGES)):
            members = [member for member in self._children.values() if member.is_alive and _get_stage(member) == stage]
            # Extend the overall deadline by the time that a child keeps serving after its stop signal (lame duck).
            lame_duck_seconds = max((member.child.lame_duck_seconds for member in members), default=0.0)
            deadline += lame_duck_seconds
            remaining = deadline - time.monotonic()
            has_own_timeout = stage < len(STAGE_TIMEOUTS_SECONDS)
            if has_own_timeout:
                timeout = min(STAGE_TIMEOUTS_SECONDS[stage] + lame_duck_seconds, remaining)
            else:  # the last stage gets the remaining time
                timeout = max(remaining, MIN_LAST_STAGE_TIMEOUT_SECONDS)
            self._stop_stage(members, timeout)
        for name in self._children:
            processes.delete_pid_file(self._data_dir.run, name)

    def _stop_stage(self, members: list[SupervisedChild], timeout: float) -> None:
        """Stop the children by escalating through their stop signals, such as SIGTERM and then SIGKILL.

        Waits `timeout` seconds after the first signal and 1s after the others. A child with fewer signals than the
        others gets its last one again.
        """
        signal_count = max((len(member.child.stop_signals) for member in members), default=0)
        for attempt in range(signal_count):
            for member in members:
                stop_signals = member.child.stop_signals
                stop_signal = stop_signals[attempt] if attempt < len(stop_signals) else stop_signals[-1]
                if member.is_alive and member.process:
                    processes.send_signal(member.process.pid, stop_signal)
            wait_seconds = timeout if attempt == 0 else 1.0
            self._wait_for_stage_exit(members, wait_seconds)

    def _wait_for_stage_exit(self, members: list[SupervisedChild], timeout: float) -> None:
        """Wait up to `timeout` seconds for the members to exit. A second stop signal shortens the wait."""
        started_at = time.monotonic()
        while any(member.is_alive for member in members):
            if self._stop_requests > 1:
                timeout = min(timeout, FORCED_STAGE_TIMEOUT_SECONDS)
            remaining = started_at + timeout - time.monotonic()
            if remaining <= 0:
                return
            with contextlib.suppress(StopRequestedError):
                self._wait_for_signal(remaining)


def _get_stage(supervised: SupervisedChild) -> int:
    return children.get_shutdown_stage(supervised.child.name)


def _describe_exit(supervised: SupervisedChild) -> str:
    code = supervised.process.returncode if supervised.process else None
    if code is not None and code < 0:
        return f"was killed by {signal.Signals(-code).name}"
    return f"exited with code {code}"
