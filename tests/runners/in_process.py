"""A runner channel that executes real targets in the test's own thread, without a portal server or a runner process."""

from __future__ import annotations

import json
import time
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from rollback_portal.runner.config.loading import Configuration, load_configuration
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.job_context import RunningJob
from rollback_portal.sdk.runners import Job, JobAttempt, JobResult, JobStatus, RunnerStatus


@dataclass
class InProcessRunner:
    """Implements `RunnerChannel`. Everything passes through JSON, and `jobs` and `results` record the traffic."""

    directory: Path
    runner_id: str = "runner-1"
    unavailable_reason: str = ""
    configuration: Configuration = field(default_factory=lambda: Configuration({}))
    jobs: list[Job] = field(default_factory=list)
    results: list[JobResult] = field(default_factory=list)

    def configure(self, text: str) -> None:
        """Replace the configuration, as a restart does."""
        path = self.directory / "runner.toml"
        path.write_text(text)
        path.chmod(0o600)
        self.configuration = load_configuration(path)

    def get_status(self) -> RunnerStatus:
        inventory = json.loads(json.dumps(self.configuration.build_inventory()))
        return RunnerStatus("Test runner", self.unavailable_reason, None, inventory)

    def run(self, job: Job, attempt: JobAttempt | None = None) -> JobResult:
        if self.unavailable_reason:
            return JobResult(JobStatus.NOT_STARTED, self.unavailable_reason)
        self.jobs.append(replace(job, arguments=json.loads(json.dumps(job.arguments))))
        try:
            result = self._execute(self.jobs[-1], attempt)
        except JobRejectedError as error:
            result = JobResult(JobStatus.REJECTED, str(error))
        self.results.append(replace(result, data=json.loads(json.dumps(asdict(result)["data"]))))
        return self.results[-1]

    def _execute(self, job: Job, attempt: JobAttempt | None) -> JobResult:
        prepared = self.configuration.prepare(job)
        try:
            assert prepared.read_only == job.read_only == (attempt is None)
            if attempt and not attempt.permit():
                return JobResult(JobStatus.NOT_STARTED, "The job was not permitted.")
            masker, seconds = (
                Masker(self.configuration.list_secrets()),
                min(job.timeout_seconds, prepared.timeout_seconds),
            )
            return prepared.execute(RunningJob(self.directory, masker, JobOutput(), str, time.monotonic(), seconds))
        finally:
            prepared.close()
