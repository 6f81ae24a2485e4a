"""Process faults: kills, suspension and clock skew (F1, F3, F4, F14)."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

from tests.faults.rig import WORKERS

if TYPE_CHECKING:
    from tests.faults.injecting import Injector


def kill_worker(injector: Injector) -> None:
    """F1: kill a worker with SIGKILL."""
    name = injector.rng.choice(WORKERS)
    leased_runs = injector.list_leased_runs(name)
    injector.rig.kill(name)
    injector.tally.record_fault("F1", name, affected=leased_runs)


def freeze_worker(injector: Injector) -> None:
    """F3: suspend a worker, which may resume after its lease has expired."""
    name = injector.rng.choice(WORKERS)
    if name in injector.busy:
        return
    child = injector.rig.children[name]
    child.signal(signal.SIGSTOP)
    seconds = injector.rng.uniform(0.5, 3.0) * injector.rig.lease_seconds
    injector.heal_after(name, seconds, "F3", f"{name} frozen for {seconds:.1f} s", lambda: child.signal(signal.SIGCONT))


def skew_clock(injector: Injector) -> None:
    """F14: restart a worker or the web process with a skewed clock."""
    name = injector.rng.choice((*WORKERS, *WORKERS, "web"))
    if name in injector.busy:
        return
    # Each pair is (clock offset in seconds, clock speed multiplier).
    ahead, rate = injector.rng.choice(((5, 1), (-5, 1), (3600, 1), (-3600, 1), (0, 10)))
    injector.rig.kill(name)
    injector.rig.start(name, clock={"ahead": float(ahead), "rate": float(rate)})
    injector.tally.record_fault("F14", f"{name} {ahead:+d} s, {rate} times as fast")


def kill_web(injector: Injector) -> None:
    """F4: kill the web process with SIGKILL."""
    injector.rig.kill("web")
    injector.tally.record_fault("F4", "web killed")
