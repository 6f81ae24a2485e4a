"""Identifies processes, records our children in PID files and kills the orphans of a killed supervisor."""

import contextlib
import ctypes
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from rollback_portal.instance import ownership

IS_LINUX = sys.platform == "linux"
PR_SET_PDEATHSIG = 1  # from <linux/prctl.h>
GRACE_SECONDS = 3.0  # for an orphan to exit after each signal


def get_start_token(pid: int) -> str | None:
    """Return a start-time token that identifies the process despite PID reuse, or None if it has exited."""
    if IS_LINUX:
        return _read_linux_start_token(pid)
    ps_result = subprocess.run(["/bin/ps", "-o", "stat=,lstart=", "-p", str(pid)], capture_output=True, text=True)
    state, _, started_at = ps_result.stdout.strip().partition(" ")
    if not state or state.startswith("Z"):  # gone, or a zombie
        return None
    return started_at.strip()


def _read_linux_start_token(pid: int) -> str | None:
    """Return the boot ID and the process's start time from /proc, or None if the process has exited."""
    try:
        stat_line = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    # Skip the first two fields, the PID and the name in parentheses, because the name may contain spaces.
    _, _, after_name = stat_line.rpartition(")")
    fields = after_name.split()
    state = fields[0]  # field 3 in proc(5)
    if state in ("Z", "X"):  # zombie or dead
        return None
    start_ticks = fields[19]  # field 22, counted from boot
    return f"{_get_boot_id()} {start_ticks}"


def get_name(pid: int) -> str:
    """Return the name of the process's executable, or an empty string."""
    if IS_LINUX:
        with contextlib.suppress(OSError):
            return Path(f"/proc/{pid}/comm").read_text().strip()
        return ""
    ps_result = subprocess.run(["/bin/ps", "-o", "comm=", "-p", str(pid)], capture_output=True, text=True)
    return Path(ps_result.stdout.strip()).name


def pid_exists(pid: int) -> bool:
    """Return True if the PID is in use, even by a zombie."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True


def _get_boot_id() -> str:
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""


def build_parent_death_hook(death_signal: signal.Signals) -> Callable[[], None] | None:
    """Return a `preexec_fn` that makes the kernel signal the child when this process dies (Linux only).

    The kernel watches the forking thread, so children must be started from the main thread.
    """
    if not IS_LINUX:
        return None
    libc = ctypes.CDLL(None, use_errno=True)
    parent_pid = os.getpid()

    def set_death_signal() -> None:
        libc.prctl(PR_SET_PDEATHSIG, int(death_signal), 0, 0, 0)
        if os.getppid() != parent_pid:  # the parent died before prctl took effect
            os._exit(1)

    return set_death_signal


def write_pid_file(run_dir: Path, name: str, pid: int, stop_signals: Iterable[signal.Signals]) -> None:
    """Record `pid` as our child, with the signals that stop it, gentlest first."""
    # The key names are a stored format: PID files written by older versions must stay readable.
    process_info = {
        "pid": pid,
        "birth": get_start_token(pid),  # the start time, to detect PID reuse
        "ways_to_end": [int(stop_signal) for stop_signal in stop_signals],
        "written_in": ownership.get_directory_id(run_dir),  # to detect a copied data directory
    }
    temp_path = run_dir / f"{name}.new"
    temp_path.write_text(json.dumps(process_info))
    temp_path.replace(run_dir / f"{name}.pid")


def delete_pid_file(run_dir: Path, name: str) -> None:
    (run_dir / f"{name}.pid").unlink(missing_ok=True)


def kill_orphans(run_dir: Path) -> list[str]:
    """Kill every live process recorded in `run_dir`, delete the PID files and return the names of those killed.

    In a copied data directory the PID files refer to the original's processes, which are left running.
    """
    killed_names = []
    for pid_file in sorted(run_dir.glob("*.pid")):
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
            process_info = json.loads(pid_file.read_text())
            is_copied = not ownership.was_written_here(run_dir, directory_id=process_info.get("written_in"))
            pid = process_info["pid"]
            start_token = process_info["birth"]  # its start time, which distinguishes it from a reuse of its PID
            is_orphan = not is_copied and start_token and get_start_token(pid) == start_token
            if is_orphan:
                stop_signals = [signal.Signals(signum) for signum in process_info["ways_to_end"]]
                _kill_with_escalation(pid, start_token, stop_signals)
                killed_names.append(pid_file.stem)
        pid_file.unlink(missing_ok=True)
    return killed_names


def _kill_with_escalation(pid: int, start_token: str, stop_signals: list[signal.Signals]) -> None:
    """Send each signal in turn, with a grace period after each, until the process exits."""
    for stop_signal in stop_signals:
        send_signal(pid, stop_signal)
        deadline = time.monotonic() + GRACE_SECONDS
        while time.monotonic() < deadline:
            if get_start_token(pid) != start_token:  # it has exited, even if its PID has been reused
                return
            time.sleep(0.02)  # not our child, so there is no portable way to wait


def list_by_working_directory(name: str, directory: Path) -> list[int]:
    """Return the processes called `name` that work in `directory`. Without /proc, return all that have the name."""
    if not IS_LINUX:
        return [int(pid) for pid in subprocess.run(["/usr/bin/pgrep", "-x", name], capture_output=True).stdout.split()]
    pids = []
    for process_dir in Path("/proc").glob("[0-9]*"):
        pid = int(process_dir.name)
        with contextlib.suppress(OSError):  # it has exited, or is another user's
            if get_name(pid) == name and (process_dir / "cwd").readlink() == directory.resolve():
                pids.append(pid)
    return pids


def kill_by_working_directory(name: str, directory: Path) -> None:
    """Kill the processes called `name` that work in `directory`. Does nothing except on Linux."""
    if not IS_LINUX:
        return
    for pid in list_by_working_directory(name, directory):
        if start_token := get_start_token(pid):  # its start time, or None if it has exited
            _kill_with_escalation(pid, start_token, stop_signals=[signal.SIGQUIT, signal.SIGKILL])


def send_signal(pid: int, signum: signal.Signals) -> None:
    """Signal a process. SIGKILL goes to its whole process group if it leads one, as all our children do."""
    with contextlib.suppress(ProcessLookupError):
        if os.getpgid(pid) == pid and signum is signal.SIGKILL:
            os.killpg(pid, signum)
        else:
            os.kill(pid, signum)
