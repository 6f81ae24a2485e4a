"""Keeps Compose histories current while the portal is not polling them, so that a local rollback has its targets."""

from __future__ import annotations

import logging
import threading

from rollback_portal.runner.local.target import LocalTarget
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.targets.base import JobRejectedError

logger = logging.getLogger(__name__)

INTERVAL_SECONDS = 30.0  # longer than the portal's poll interval


class HistoryRecorder:
    """Reads the status of each Compose target that the portal has not polled during the last interval."""

    def __init__(self, targets: list[LocalTarget]) -> None:
        self._targets = [target for target in targets if target.kind is JobKind.COMPOSE]
        self._polled_names: set[str] = set()
        self._last_error_by_name: dict[str, str] = {}

    def observe_job(self, job: Job) -> None:
        """Note a job from the portal."""
        if job.kind is JobKind.COMPOSE and job.operation == "status":
            self._polled_names.add(job.target)

    def run(self, shutdown: threading.Event) -> None:
        """Record until shutdown. Start at once, in case a build replaces a release before the portal first polls."""
        self.record_unpolled()
        while not shutdown.wait(INTERVAL_SECONDS):
            self.record_unpolled()

    def record_unpolled(self) -> None:
        """Update the release history of each target that the portal has not polled since the last call."""
        unpolled_targets = [target for target in self._targets if target.name not in self._polled_names]
        self._polled_names.clear()
        for target in unpolled_targets:
            try:
                target.fetch_status()  # records the running release as a side effect
            except (JobRejectedError, OSError) as error:
                is_new_error = str(error) != self._last_error_by_name.get(target.name)
                if is_new_error:
                    logger.warning("Could not record the running release of [%s]. %s", target, error)
                self._last_error_by_name[target.name] = str(error)
            else:
                self._last_error_by_name.pop(target.name, None)
