"""Resource exhaustion: full or slow disk, file descriptors, memory and CPU (F15, F16).

Implemented with per-process resource limits, so nothing outside the rig is affected.
"""

from __future__ import annotations

import contextlib
import resource
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from tests.faults.rig import WORKERS

if TYPE_CHECKING:
    from tests.faults.injecting import Injector

PROCESSES = (*WORKERS, *WORKERS, "web")
UNLIMITED = resource.RLIM_INFINITY
SLOW_COMMIT = "commit_delay = {delay}\ncommit_siblings = 0\n"


def full_disk(injector: Injector) -> None:
    """F15: a process cannot write to any file, including its log, result spool and anchors."""
    _limit_temporarily(injector, "F15", "disk full for", resource.RLIMIT_FSIZE, lambda _: 0)


def full_disk_of_postgres(injector: Injector) -> None:
    """F15: Postgres cannot write to any file. It panics at the next commit and recovers once space is available."""
    if "disk" in injector.busy:
        return
    postgres = injector.rig.databases.postgres
    postgres.limit_file_size("0:")

    def make_room() -> None:
        postgres.limit_file_size("unlimited:")
        postgres.ensure_running()

    seconds = injector.rng.uniform(0.3, 2.0)
    injector.heal_after("disk", seconds, "F15", "disk full for Postgres", make_room)


def slow_disk(injector: Injector) -> None:
    """F16: delay every commit."""
    if "slow disk" in injector.busy:
        return
    databases = injector.rig.databases
    # commit_delay is in microseconds: 10, 50 or 100 ms.
    databases.configure(SLOW_COMMIT.format(delay=injector.rng.choice((10_000, 50_000, 100_000))))
    seconds = injector.rng.uniform(1.0, 6.0)
    description = "slow commits"
    injector.heal_after("slow disk", seconds, "F16", description, lambda: databases.configure(""), hits=False)


def no_handles(injector: Injector) -> None:
    """F16: leave a process almost no free file descriptors."""
    spare = injector.rng.choice((0, 1, 3))
    _limit_temporarily(
        injector,
        "F16",
        "file descriptors exhausted for",
        resource.RLIMIT_NOFILE,
        lambda pid: _get_fd_ceiling(pid) + spare,
    )


def no_memory(injector: Injector) -> None:
    """F16: leave a process almost no free memory."""
    spare_bytes = injector.rng.choice((0, 1 << 20, 8 << 20))
    _limit_temporarily(
        injector, "F16", "memory exhausted for", resource.RLIMIT_AS, lambda pid: _get_virtual_memory(pid) + spare_bytes
    )


def busy_machine(injector: Injector) -> None:
    """F16: start CPU-bound processes."""
    if "processors" in injector.busy:
        return
    call = {"function": "tests.faults.victim:burn", "arguments": {"seconds": 30.0}}
    result = str(injector.rig.folder / "burnt.json")
    hogs = [injector.rig.zygote.fork("call", f"hog-{number}", **call, result=result) for number in (1, 2)]

    def kill_hogs() -> None:
        for hog in hogs:
            hog.kill()

    injector.heal_after("processors", injector.rng.uniform(1.0, 3.0), "F16", "CPU saturated", kill_hogs, hits=False)


def _limit_temporarily(
    injector: Injector, kind: str, description: str, limit: int, get_limit: Callable[[int], int]
) -> None:
    """Lower one process's resource limit for a while. If it dies, it restarts without the limit."""
    name = injector.rng.choice(PROCESSES)
    key = f"{name}'s limit"
    child = injector.rig.children[name]
    if key in injector.busy or not child.alive:
        return
    with contextlib.suppress(OSError):  # it has just ended
        _set_soft_limit(child.pid, limit, get_limit(child.pid))
    seconds = injector.rng.uniform(0.5, 4.0)

    def lift() -> None:
        if child.alive:
            _set_soft_limit(child.pid, limit, UNLIMITED)

    injector.heal_after(key, seconds, kind, f"{description} {name}", lift, hits=name in WORKERS)


def _set_soft_limit(pid: int, limit: int, value: int) -> None:
    """Set the soft limit only, so that it can be raised again."""
    with contextlib.suppress(ProcessLookupError):
        _, hard_limit = resource.prlimit(pid, limit)
        resource.prlimit(pid, limit, (hard_limit if value == UNLIMITED else value, hard_limit))


def _get_fd_ceiling(pid: int) -> int:
    """Return the process's highest file descriptor plus one, or 0 if it has just exited."""
    return max((int(path.name) + 1 for path in Path(f"/proc/{pid}/fd").iterdir()), default=0)


def _get_virtual_memory(pid: int) -> int:
    """Return the process's virtual memory size in bytes (the first field of statm, which counts pages)."""
    return int(Path(f"/proc/{pid}/statm").read_text().split()[0]) * resource.getpagesize()


LINUX_ONLY_ACTIONS = (full_disk, full_disk_of_postgres, no_handles, no_memory)  # need prlimit
