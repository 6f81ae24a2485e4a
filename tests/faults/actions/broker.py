"""Broker faults (F6)."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

import redis

if TYPE_CHECKING:
    from tests.faults.injecting import Injector


def _connect(injector: Injector) -> redis.Redis:
    return redis.Redis.from_url(injector.rig.databases.get_direct_urls()["REDIS_URL"], socket_timeout=2)


def flush_broker(injector: Injector) -> None:
    """F6: delete all queued messages."""
    _run_broker_command(injector, "FLUSHALL")


def cut_broker_clients(injector: Injector) -> None:
    """F6: close every client connection."""
    _run_broker_command(injector, "CLIENT", "KILL", "TYPE", "normal")


def slow_broker(injector: Injector) -> None:
    """F6: block the broker for one second."""
    _run_broker_command(injector, "DEBUG", "SLEEP", "1")


def _run_broker_command(injector: Injector, *command: str) -> None:
    """Send a command to the broker and record it as a fault, unless the broker is faulted or unreachable."""
    if "broker" in injector.busy:
        return
    try:
        _connect(injector).execute_command(*command)
    except redis.exceptions.TimeoutError:
        return
    except redis.exceptions.ConnectionError:
        if command[0] != "CLIENT":  # CLIENT KILL may close this connection too
            return
    injector.tally.record_fault("F6", " ".join(command))


def kill_broker(injector: Injector) -> None:
    """F6: kill the broker and restart it after a delay."""
    if "broker" in injector.busy:
        return
    valkey = injector.rig.databases.valkey
    valkey.stop(signal.SIGKILL)
    injector.heal_after("broker", injector.rng.uniform(0.5, 8.0), "F6", "broker killed", valkey.start)


def freeze_broker(injector: Injector) -> None:
    """F6: suspend the broker with SIGSTOP for a while."""
    if "broker" in injector.busy:
        return
    injector.rig.databases.valkey.signal(signal.SIGSTOP)
    thaw = injector.rig.databases.valkey.signal
    injector.heal_after("broker", injector.rng.uniform(0.5, 6.0), "F6", "broker frozen", lambda: thaw(signal.SIGCONT))
