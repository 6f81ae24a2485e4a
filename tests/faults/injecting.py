"""Injects random infrastructure faults from `actions`, heals them and supervises the processes.

Runs only on the main thread. Dead processes are restarted, workers often with the next failpoint armed.
"""

from __future__ import annotations

import heapq
import itertools
import random
import time
from collections.abc import Callable

from apps.rollbacks.lease.failpoints import FAILPOINT_NAMES
from tests.faults.actions import ACTION_WEIGHTS
from tests.faults.actions.database import count_commits
from tests.faults.actions.lines import PG_LINKS, VIEWERS
from tests.faults.rig import WORKERS, Rig
from tests.faults.tally import Tally
from tests.faults.watching import RunWatcher

FAILPOINT_EXIT_CODE = 137


class Injector:
    """Injects random faults. `tick` must be called frequently, and only from the main thread."""

    def __init__(self, rig: Rig, watch: RunWatcher, tally: Tally, rng: random.Random, per_second: float) -> None:
        self.rig, self.watch, self.tally, self.rng, self.per_second = rig, watch, tally, rng, per_second
        self.failpoint_chance = 0.75
        self._healing: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = itertools.count()
        self._next_at = time.monotonic()
        self._failpoints: dict[int, str] = {}
        self.commits: dict[str, int] = dict.fromkeys(PG_LINKS, 0)
        self.busy: set[str] = set()
        self._failpoint_cycle = itertools.cycle(self.rng.sample(FAILPOINT_NAMES, len(FAILPOINT_NAMES)))

    # --- the loop --------------------------------------------------------------------------------

    def tick(self, *, quiet: bool = False) -> None:
        """Restart dead processes, heal due faults and, unless `quiet`, inject the next fault if it is due."""
        self._restart_dead_processes(quiet)
        # `_healing` is a heap of (due time, tie-breaker, heal callback).
        while self._healing and self._healing[0][0] <= time.monotonic():
            heapq.heappop(self._healing)[2]()
        if not quiet and self.per_second and time.monotonic() >= self._next_at:
            self._next_at = time.monotonic() + self.rng.expovariate(self.per_second)
            # Choose a weighted random action and run it.
            self.rng.choices(list(ACTION_WEIGHTS), list(ACTION_WEIGHTS.values()))[0](self)

    def heal_all(self) -> None:
        """Heal all active faults immediately and restart the workers."""
        while self._healing:
            # Each entry is (due time, tie-breaker, heal callback).
            heapq.heappop(self._healing)[2]()
        for link in (*PG_LINKS, "broker", "provider", VIEWERS):
            self.rig.links.heal(link)
            self.rig.links.cut_after(link, 0)
        for link in PG_LINKS:
            count_commits(self, link)
            self.rig.links.at_commit(link, [])
        for name in WORKERS:  # clear failpoints and clock skew
            self.rig.kill(name)
            self.rig.start(name)
        self._failpoints.clear()

    @property
    def active_fault_count(self) -> int:
        return len(self._healing)

    def schedule(self, seconds: float, heal: Callable[[], None]) -> None:
        """Run `heal` after a delay, or earlier if all faults are healed."""
        heapq.heappush(self._healing, (time.monotonic() + seconds, next(self._numbers), heal))

    def heal_after(
        self, key: str, seconds: float, kind: str, description: str, heal: Callable[[], None], *, hits: bool = True
    ) -> None:
        """Schedule healing, and block other faults on `key` until then.

        The fault is counted when healed. With `hits`, it affects the runs leased at its start or end.
        """
        started_at, leased_runs = time.time(), self.list_leased_runs(key) if hits else []
        self.busy.add(key)

        def heal_and_record() -> None:
            heal()
            self.busy.discard(key)
            self.tally.record_fault(
                kind,
                description,
                started_at=started_at,
                affected={*leased_runs, *(self.list_leased_runs(key) if hits else [])},
            )

        self.schedule(seconds, heal_and_record)

    def list_leased_runs(self, key: str) -> list[str]:
        """Return the runs leased by the worker that `key` names, or by any worker if it names none."""
        names = [name for name in WORKERS if key.startswith(name)] or list(WORKERS)
        return self.watch.list_leased_by({self.rig.children[name].pid for name in names})

    def _restart_dead_processes(self, quiet: bool) -> None:
        """Restart exited processes, record failpoint crashes and, unless `quiet`, often arm a new worker failpoint."""
        for name in (*WORKERS, "web"):
            child = self.rig.children[name]
            if child.alive or name in self.busy:
                continue
            failpoint = self._failpoints.pop(child.pid, "")
            if failpoint and child.code == FAILPOINT_EXIT_CODE:
                self.tally.record_fault("F2", failpoint, affected=self.watch.list_leased_by({child.pid}))
            env = {}
            if name in WORKERS and not quiet and self.rng.random() < self.failpoint_chance:
                failpoint_name = next(self._failpoint_cycle)
                env = {"FAILPOINT": f"{failpoint_name}:{self.rng.choice((1, 1, 2, 3, 5))}"}
            new_child = self.rig.start(name, env=env)
            if env:
                self._failpoints[new_child.pid] = env["FAILPOINT"].partition(":")[0]
