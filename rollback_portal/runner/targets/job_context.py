"""What a target uses while its job runs: processes, output and masking, within the job's time limit."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO

from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.system import processes
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput, OutputExcerpt

MAX_CAPTURED_BYTES = 4 * 1024 * 1024
CAPTURE_LIMIT_REASON = "It printed more than 4 MB."


@dataclass(frozen=True)
class RunningJob:
    """Implements `JobContext`. `started_at` is a `time.monotonic()` value."""

    state_directory: Path
    masker: Masker
    output: JobOutput
    get_stop_reason: Callable[[], str]
    started_at: float
    timeout_seconds: float

    def run(
        self,
        argv: Sequence[str],
        directory: str,
        environment: Mapping[str, str],
        *,
        capture: bool = False,
        merge_stderr: bool = False,
        stdin: BinaryIO | None = None,
        stdout: BinaryIO | None = None,
    ) -> JobResult:
        """Run a process and stream its output to the job's log, with secrets masked.

        With `capture`, nothing is streamed, and stdout is returned unmasked in `data["stdout"]`.
        """
        secret_filter = self.masker.create_filter()
        process_log = OutputExcerpt()  # `self.output` is the log of the whole job
        captured = bytearray()

        def write_to_logs(text: str) -> None:
            process_log.append(text)
            if not capture:  # output from `docker compose` can quote a secret
                self.output.append(text)

        def mask_and_log(chunk: bytes) -> None:
            write_to_logs(secret_filter.feed(chunk))

        def get_stop_reason() -> str:
            return CAPTURE_LIMIT_REASON if len(captured) > MAX_CAPTURED_BYTES else self.get_stop_reason()

        on_stdout: processes.OutputHandler = captured.extend if capture else mask_and_log
        on_stderr = mask_and_log if capture and not merge_stderr else None  # None merges it into stdout
        result = self._run_process(argv, directory, environment, get_stop_reason, on_stdout, on_stderr, stdin, stdout)

        buffered_text = secret_filter.finish(was_cut_off=result.exit_code is None)
        write_to_logs(buffered_text)
        if not capture and not process_log.is_at_line_start:
            self.output.append("\n")  # so that the next process's output starts on its own line

        if len(captured) > MAX_CAPTURED_BYTES:  # check again, as the process may have exited before it was stopped
            result = _build_stopped_result(CAPTURE_LIMIT_REASON)
            captured.clear()
        data = {"stdout": captured.decode(errors="replace")} if capture else {}
        return replace(result, output=process_log.as_text(), data=data)

    def run_privately(
        self, argv: Sequence[str], directory: str, environment: Mapping[str, str], secrets: Iterable[str]
    ) -> JobResult:
        """Run a process, and return its output with `secrets` masked too, without adding it to the job's log."""
        return replace(self, masker=self.masker.with_secrets(secrets), output=JobOutput()).run(
            argv, directory, environment
        )

    def capture_combined(self, argv: Sequence[str], directory: str, environment: Mapping[str, str]) -> JobResult:
        """Run a process, and return both of its streams unmasked in `data["stdout"]`."""
        return self.run(argv, directory, environment, capture=True, merge_stderr=True)

    def with_time_limit(self, timeout_seconds: float, *, is_stoppable: bool) -> RunningJob:
        """Return this context with a time limit that starts now."""
        get_stop_reason = self.get_stop_reason if is_stoppable else lambda: ""
        return replace(
            self, started_at=time.monotonic(), timeout_seconds=timeout_seconds, get_stop_reason=get_stop_reason
        )

    def log(self, line: str) -> None:
        """Add a line to the job's output."""
        self.output.append(f"{self.masker.sanitise(line)}\n")

    def mask(self, text: str) -> str:
        """Return the text without the runner's secrets."""
        return self.masker.mask(text)

    def _run_process(
        self,
        argv: Sequence[str],
        directory: str,
        environment: Mapping[str, str],
        get_stop_reason: Callable[[], str],
        on_stdout: processes.OutputHandler,
        on_stderr: processes.OutputHandler | None,
        stdin: BinaryIO | None,
        stdout: BinaryIO | None,
    ) -> JobResult:
        """Run a process within the job's remaining time, and translate how it ended into a job result."""
        timeout_result = JobResult(JobStatus.TIMED_OUT, f"The job timed out after {round(self.timeout_seconds, 1):g}s.")
        remaining_seconds = self.started_at + self.timeout_seconds - time.monotonic()
        if stop_reason := get_stop_reason():
            return _build_stopped_result(stop_reason)
        if remaining_seconds <= 0:
            return timeout_result
        try:
            result = processes.stream(
                argv,
                directory,
                environment,
                remaining_seconds,
                get_stop_reason,
                on_stdout,
                on_stderr,
                stdin=stdin,
                stdout=stdout,
            )
        except OSError as error:
            failed_to_start = error.filename in (argv[0], directory)
            if not failed_to_start:
                raise  # the process may have had an effect, so the job cannot be reported as rejected
            return JobResult(JobStatus.REJECTED, f"Could not start {argv[0]} ({error.filename}: {error.strerror}).")
        if result.stop_reason:
            return _build_stopped_result(result.stop_reason)
        if result.timed_out:
            return timeout_result
        if result.exit_code < 0:
            return JobResult(JobStatus.INTERRUPTED, f"{argv[0]} was killed by signal {-result.exit_code}.")
        return JobResult(JobStatus.FINISHED, exit_code=result.exit_code)


def _build_stopped_result(reason: str) -> JobResult:
    return JobResult(JobStatus.STOPPED, f"The job was stopped. {reason}")
