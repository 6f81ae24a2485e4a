"""The interface between the runner's job loop and the targets that its configuration file declares."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Protocol

from rollback_portal.runner.protocol import Job, JobResult


class ConfigurationError(Exception):
    """The configuration file is invalid. The message names the table and the key."""


class JobRejectedError(Exception):
    """A job may not or cannot run, and nothing was changed. The message is shown in the portal."""


class JobContext(Protocol):
    """What a running job may use."""

    @property
    def state_directory(self) -> Path:
        """A directory that is private to the job's target, and kept across restarts."""

    def run(
        self,
        argv: Sequence[str],
        directory: str,
        environment: Mapping[str, str],
        *,
        capture: bool = False,
        stdin: BinaryIO | None = None,
        stdout: BinaryIO | None = None,
    ) -> JobResult:
        """Run a process without a shell, within the job's remaining time, and stream its masked output to the portal.

        With `capture`, nothing is streamed. Standard output is returned unmasked in `data["stdout"]`, for the target to
        parse; `output` then holds only standard error. The status is `REJECTED` if the process could not be started.
        The process reads `stdin` and writes `stdout` directly, so their size is not limited.
        """

    def run_privately(
        self, argv: Sequence[str], directory: str, environment: Mapping[str, str], secrets: Iterable[str]
    ) -> JobResult:
        """Run a process like `run`, but also mask `secrets`, and return its output only in the result."""

    def capture_combined(self, argv: Sequence[str], directory: str, environment: Mapping[str, str]) -> JobResult:
        """Run a process like `run` with `capture`, but return standard error in `data["stdout"]` too, unmasked."""

    def with_time_limit(self, timeout_seconds: float, *, is_stoppable: bool) -> JobContext:
        """Return this context with a time limit that starts now, as for cleaning up after the job's own has passed."""

    def log(self, line: str) -> None:
        """Add a line to the job's output."""

    def mask(self, text: str) -> str:
        """Return the text without the runner's secrets."""


@dataclass(frozen=True)
class PreparedJob:
    """A job that the configuration allows. `execute` may raise JobRejectedError only before its first change.

    `close` releases what `prepare` has opened, whether or not the job ran. An exclusive job that changes something
    excludes all other such jobs on its target.
    """

    execute: Callable[[JobContext], JobResult]
    read_only: bool
    timeout_seconds: float
    close: Callable[[], None] = lambda: None
    is_exclusive: bool = True


class Target(Protocol):
    """One table of the configuration file, such as `[compose.shop]`."""

    @property
    def secrets(self) -> tuple[str, ...]:
        """The values to mask in all output."""

    def describe(self) -> dict[str, object]:
        """Return what the portal may know about this target, as JSON without secrets."""

    def prepare(self, job: Job) -> PreparedJob:
        """Validate the operation and its arguments, without changing anything. Raises JobRejectedError."""
