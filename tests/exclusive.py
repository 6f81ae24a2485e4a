"""Runs a test marked `exclusive`, including the setup of its fixtures, while no other xdist worker runs a test."""

from __future__ import annotations

import fcntl
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

HELD_LOCK = pytest.StashKey[ExitStack]()
FIRST_WORKER = "gw0"


@contextmanager
def hold_machine_lock(lock_dir: Path, *, exclusive: bool) -> Iterator[None]:
    """Hold a readers-writer lock between processes.

    `flock` lets new readers overtake a waiting writer, so every process queues on a second lock first.
    """
    with (lock_dir / "queue.lock").open("a") as queue, (lock_dir / "machine.lock").open("a") as machine:
        fcntl.flock(queue, fcntl.LOCK_EX)
        fcntl.flock(machine, fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH)
        fcntl.flock(queue, fcntl.LOCK_UN)
        try:
            yield
        finally:
            fcntl.flock(machine, fcntl.LOCK_UN)  # closing is not enough if the test has forked


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    """If the run starts with an exclusive test, take its lock before any worker is given a test.

    Otherwise another worker could win the race, and the rest would be idle until its long first test ends.
    """
    worker_id = getattr(session.config, "workerinput", {}).get("workerid")
    if worker_id == FIRST_WORKER and session.items and _is_exclusive(session.items[0]):
        _acquire_lock(session.config, exclusive=True)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    """Run the test under the lock.

    Consecutive exclusive tests share the lock. Acquiring it again would stall every worker until the slowest
    running test ends.
    """
    if not hasattr(item.config, "workerinput"):
        return (yield)
    stash = item.config.stash
    if HELD_LOCK not in stash:
        _acquire_lock(item.config, exclusive=_is_exclusive(item))
    try:
        return (yield)
    finally:
        if not (_is_exclusive(item) and _is_exclusive(nextitem)):
            stash[HELD_LOCK].close()
            del stash[HELD_LOCK]


def _acquire_lock(config: pytest.Config, *, exclusive: bool) -> None:
    """Hold the lock until HELD_LOCK is closed. The workers' temporary directories have a common parent."""
    lock_dir = Path(config.option.basetemp).parent
    config.stash[HELD_LOCK] = ExitStack()
    config.stash[HELD_LOCK].enter_context(hold_machine_lock(lock_dir, exclusive=exclusive))


def _is_exclusive(item: pytest.Item | None) -> bool:
    return item is not None and item.get_closest_marker("exclusive") is not None
