"""Reads the CPU time and memory that the processes of a running instance use (Linux)."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

# Positions in /proc/PID/stat after the command name: utime, stime, and the same for children that have exited.
CPU_FIELDS = slice(11, 15)
PARENT_FIELD = 1
PSS_RE = re.compile(r"^Pss: +(\d+) kB", re.MULTILINE)


class CpuUsage(NamedTuple):
    """User and system CPU time, in seconds."""

    worker: float
    postgres: float


def measure_cpu(get_pid: Callable[[str], int], seconds: float) -> CpuUsage:
    """Return the CPU time that the supervisor's `worker` and `postgres` children use in the next `seconds`."""
    pids = [get_pid(name) for name in CpuUsage._fields]
    before = [read_tree_cpu_seconds(pid) for pid in pids]
    time.sleep(seconds)  # the measurement window
    return CpuUsage(*(read_tree_cpu_seconds(pid) - start for pid, start in zip(pids, before, strict=True)))


def read_tree_cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and its children, including those that have exited."""
    stats = _read_process_stats()
    members = [fields for member, fields in stats.items() if pid in (member, int(fields[PARENT_FIELD]))]
    return sum(sum(map(int, fields[CPU_FIELDS])) for fields in members) / os.sysconf("SC_CLK_TCK")


def read_tree_pss_megabytes(pid: int) -> float:
    """Return the proportional set size of a process and all its descendants, in which shared pages count once.

    Pages that are shared with other processes, such as the libraries of a second instance, count only in part.
    """
    parents = {member: int(fields[PARENT_FIELD]) for member, fields in _read_process_stats().items()}
    pending, kilobytes = [pid], 0
    while pending:
        member = pending.pop()
        pending += [child for child, parent in parents.items() if parent == member]
        with suppress(FileNotFoundError, ProcessLookupError):  # it has exited
            kilobytes += sum(map(int, PSS_RE.findall(Path(f"/proc/{member}/smaps_rollup").read_text())))
    return kilobytes / 1024


def _read_process_stats() -> dict[int, list[str]]:
    """Return the fields of /proc/PID/stat after the command name, by PID."""
    stats = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has exited, and now counts towards its parent
            stats[int(path.parent.name)] = path.read_text().rpartition(")")[2].split()
    return stats
