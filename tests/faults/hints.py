"""Injected broker messages: duplicate, late, forged and malformed (F13)."""

from __future__ import annotations

import random
import uuid

from celery import Celery
from kombu.exceptions import OperationalError

from rollback_portal.environment import build_celery_broker_url
from tests.faults.rig import Rig

ADVANCE_TASK = "apps.rollbacks.tasks.advance_rollback"


class HintPublisher:
    """Publishes directly to the broker, bypassing the proxies."""

    def __init__(self, rig: Rig) -> None:
        broker = build_celery_broker_url(rig.databases.get_direct_urls()["REDIS_URL"])
        self.app = Celery("forger", broker=broker, set_as_current=False)
        self.app.conf.task_serializer = "json"

    def repeat(self, rollback: str, times: int) -> int:
        """Publish a run's advance task `times` times, and return how many were accepted."""
        return sum(self._send(ADVANCE_TASK, [rollback]) for _ in range(times))

    def forge(self, rng: random.Random) -> int:
        """Publish a hint with an unknown or malformed run ID."""
        bad_arguments: list[object] = [str(uuid.UUID(int=rng.getrandbits(128))), "no id", {"$": 1}, None, "'; --"]
        return self._send(ADVANCE_TASK, [rng.choice(bad_arguments)])

    def _send(self, task: str, arguments: list[object]) -> int:
        """Publish a task and return the number of messages sent: 1, or 0 if the broker is down."""
        try:
            self.app.send_task(task, args=arguments, queue="rollback", retry=False)
        except OperationalError, OSError:
            return 0  # broker is down
        return 1
