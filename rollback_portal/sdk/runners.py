"""How an adapter executes jobs on the runner of its connection."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Protocol

from rollback_portal.distribution import VERSION, is_older
from rollback_portal.runner.protocol import (
    AFTER_SWITCH_OUTPUT_KEY,
    MAX_JOB_SECONDS,
    PROTOCOL_VERSION,
    AfterSwitchSummary,
    ComposeDeployMode,
    Job,
    JobEnvelope,
    JobKind,
    JobResult,
    JobStatus,
    sign,
)
from rollback_portal.runner.recovery_protocol import (
    ALLOW_RESTART_COMMAND,
    ENABLE_RESTORE_POINTS_COMMAND,
    RESTARTABLE_SERVICES_KEY,
    RESTORE_POINTS_KEY,
    DatabasePoint,
    RecoveryOperation,
    RestartableService,
    RestorePointReport,
    RestoreProgress,
)

__all__ = [
    "AFTER_SWITCH_OUTPUT_KEY",
    "ALLOW_RESTART_COMMAND",
    "ENABLE_RESTORE_POINTS_COMMAND",
    "MAX_JOB_SECONDS",
    "PROTOCOL_VERSION",
    "RESTARTABLE_SERVICES_KEY",
    "RESTORE_POINTS_KEY",
    "AfterSwitchSummary",
    "ComposeDeployMode",
    "DatabasePoint",
    "Job",
    "JobAttempt",
    "JobEnvelope",
    "JobKind",
    "JobResult",
    "JobStatus",
    "RecoveryOperation",
    "RestartableService",
    "RestorePointReport",
    "RestoreProgress",
    "RunnerChannel",
    "RunnerStatus",
    "sign",
]


@dataclass(frozen=True)
class RunnerStatus:
    """What the portal knows about a runner.

    `unavailable_reason` is a sentence that says why it can take no job now, or "". `inventory` is its latest
    description of its targets, by job kind and name.
    """

    name: str
    unavailable_reason: str = ""
    last_seen_at: datetime | None = None
    inventory: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    version: str = VERSION

    def is_older_than(self, version: str) -> bool:
        """Return whether the runner lacks what that version added."""
        return is_older(self.version, version)


class JobProgress(Protocol):
    """Receives a job's output and can stop it. `CallProgress` implements this."""

    def report(self, line: str) -> None:
        """Report one line of output."""

    def get_stop_reason(self) -> str:
        """Return the reason why the job must stop now, or ""."""


class JobAttempt(Protocol):
    """The attempt that a job belongs to. `AttemptContext` implements this."""

    @property
    def attempt_id(self) -> str:
        """The attempt's unique ID."""

    @property
    def deadline_seconds(self) -> float:
        """The time limit for the whole call."""

    @property
    def permit(self) -> Callable[[], bool]:
        """Decides whether the job may start."""

    @property
    def progress(self) -> JobProgress:
        """Receives the job's output."""


class RunnerChannel(Protocol):
    """The runner of one connection. `ConnectionConfig.runner` holds it."""

    runner_id: str

    def get_status(self) -> RunnerStatus:
        """Return the runner's state, without contacting it."""

    def run(self, job: Job, attempt: JobAttempt | None = None) -> JobResult:
        """Deliver a job and wait for its result. Never raises, and never delivers the job a second time.

        A job that is not read-only needs `attempt`: its `permit` decides just before the start, and its `progress`
        receives the output and can stop the job.
        """
