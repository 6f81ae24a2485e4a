"""Describes a runner's targets and jobs for pages and the API. Everything that a runner sent is untrusted text."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from django.db.models import QuerySet

from apps.providers.models import JobState, Runner, RunnerJob, RunnerState
from apps.providers.runners.jobs import withhold_unmasked_output
from rollback_portal.runner.protocol import AFTER_SWITCH_WITHHELD_KEY
from rollback_portal.sdk.runners import AFTER_SWITCH_OUTPUT_KEY, JobKind, JobStatus

MAX_RECENT_JOBS = 20
MAX_CONTACT_AGE = timedelta(seconds=10)  # a runner reports every second while a job runs
MAX_RESULT_TAIL_LINES = 60
KIND_LABELS = {
    JobKind.COMPOSE: "Docker Compose",
    JobKind.SCRIPT: "Script hosting",
    JobKind.COMMAND: "Commands",
    JobKind.HTTP: "Private endpoints",
    JobKind.POSTGRES: "Postgres schema",
}


class JobMark(NamedTuple):
    state: str  # of the `step` mark
    label: str


RESULT_MARKS: dict[str, JobMark] = {
    JobStatus.REJECTED: JobMark("failed", "Rejected by the runner"),
    JobStatus.NOT_STARTED: JobMark("skipped", "Not started"),
    JobStatus.TIMED_OUT: JobMark("unknown", "Timed out"),
    JobStatus.STOPPED: JobMark("unknown", "Stopped"),
    JobStatus.INTERRUPTED: JobMark("unknown", "Interrupted"),
}
ANSI_SEQUENCE = re.compile(r"\x1b\[[0-9;?]{0,32}[A-Za-z]")


@dataclass(frozen=True)
class TargetSummary:
    """One table of a runner's configuration. `allowlist` has the commands, hosts or databases that it permits."""

    kind: str
    kind_label: str
    name: str
    title: str
    allowlist: list[str]


@dataclass(frozen=True)
class JobSummary:
    """What is known about a job at the time `now`."""

    job: RunnerJob
    now: datetime

    @property
    def is_open(self) -> bool:
        """Whether a result can still arrive."""
        return self.job.state not in (JobState.FINISHED, JobState.WITHDRAWN)

    @property
    def is_silent(self) -> bool:
        """Whether the job started, has no result, and its runner has stopped reporting."""
        last_contact_at = self.job.last_contact_at
        return self.is_open and last_contact_at is not None and self.now - last_contact_at > MAX_CONTACT_AGE

    @property
    def is_unresolved(self) -> bool:
        """Whether the job started and its step cannot rely on a result."""
        return self.is_silent or self.job.state == JobState.SILENT

    @property
    def result(self) -> Mapping[str, Any]:
        """The result, or nothing while the job is open. Portals up to 0.11.0 stored unmasked output in its data."""
        if self.is_open or not self.job.result:
            return {}
        return {**self.job.result, "data": withhold_unmasked_output(self.job.result.get("data", {}))}

    @property
    def mark(self) -> str:
        """The state of the `step` mark."""
        return self._classify().state

    @property
    def label(self) -> str:
        return self._classify().label

    @property
    def detail(self) -> str:
        """An explanation of the job's state for the user, or the runner's own message once there is a result."""
        job = self.job
        if self.is_unresolved:  # the job started, but the runner stopped reporting on it
            outlook = "It can no longer send a result." if job.runner.revoked_at else "A late result will appear here."
            return f"The outcome is unknown, and the job may still be running. The portal does not repeat it. {outlook}"
        if job.state == JobState.QUEUED and job.runner.get_state(self.now) != RunnerState.ONLINE:
            return "The runner is offline. The job is withdrawn unless the runner reconnects in time."
        if job.state == JobState.QUEUED:
            return "The runner is validating the job." if job.delivered_at else "The runner has not fetched the job."
        if job.state == JobState.CLAIMED:
            return "A worker is confirming that the rollback may still proceed."
        return str(self.result.get("message") or "")

    @property
    def after_switch_output(self) -> str:
        """What the after_switch command printed. It can hold secrets, so show it only to users who may propose."""
        return "\n".join(_split_lines(str(self.result.get("data", {}).get(AFTER_SWITCH_OUTPUT_KEY) or "")))

    @property
    def after_switch_withheld_reason(self) -> str:
        """Why the after_switch command's output is not available, or ""."""
        return str(self.result.get("data", {}).get(AFTER_SWITCH_WITHHELD_KEY) or "")

    def list_output_lines(self) -> list[str]:
        """Return the output streamed while the job ran. If its end is missing, append that from the job's result."""
        streamed_lines = _split_lines(self.job.output)
        result_lines = _split_lines(str(self.result.get("output") or ""))
        if not streamed_lines:
            return result_lines
        if not result_lines:
            return streamed_lines
        has_same_ending = streamed_lines[-1].endswith(result_lines[-1])
        if has_same_ending:
            return streamed_lines
        return [*streamed_lines, "[End of the output, from the job's result]", *result_lines[-MAX_RESULT_TAIL_LINES:]]

    def _classify(self) -> JobMark:
        """Return the job's display state and label."""
        if self.is_silent:  # the job started, but the runner has not been in contact recently
            return JobMark("unknown", "No response")
        if self.job.state == JobState.SILENT:  # the portal has stopped waiting, but still accepts a result
            return JobMark("unknown", "No result yet")
        if self.is_open:  # not finished yet
            is_started = self.job.state == JobState.STARTED
            return JobMark("running", "Running") if is_started else JobMark("pending", "Waiting to start")
        status = self.result.get("status", "")
        exit_code = self.result.get("exit_code")
        if status != JobStatus.FINISHED or exit_code is None:
            return RESULT_MARKS.get(status, JobMark("unknown", "Ended without an exit code"))
        return JobMark("failed" if exit_code else "succeeded", f"Exited with code {exit_code}")


def get_visible_jobs() -> QuerySet[RunnerJob]:
    """Return the jobs that users see. Reads and routed HTTP requests are transient."""
    return RunnerJob.objects.filter(read_only=False).exclude(kind=JobKind.HTTP)


def list_recent_jobs(runner: Runner, now: datetime) -> list[JobSummary]:
    """Return the runner's latest jobs, newest first."""
    jobs = get_visible_jobs().filter(runner=runner).select_related("runner").defer("output")
    return [JobSummary(job, now) for job in jobs.order_by("-pk")[:MAX_RECENT_JOBS]]


def list_targets(runner: Runner) -> list[TargetSummary]:
    """Return the targets that the runner last reported."""
    summaries = []
    for kind, label in KIND_LABELS.items():
        targets = runner.inventory.get(kind, {})
        for name, target in sorted(targets.items()):
            title = str(target.get("title") or "")
            summaries.append(TargetSummary(kind, label, name, title, _list_allowed(target)))
    return summaries


def _list_allowed(target: Mapping[str, object]) -> list[str]:
    entries = target.get("commands") or target.get("hosts") or target.get("databases")
    return [str(entry) for entry in entries] if isinstance(entries, (list, dict)) else []


def _split_lines(output: str) -> list[str]:
    """Split terminal output into lines, without colour codes and with only the last state of a progress bar."""
    text = ANSI_SEQUENCE.sub("", output).rstrip()
    if not text:
        return []
    lines = []
    for line in text.split("\n"):
        _overwritten, _, visible_text = line.rstrip("\r").rpartition("\r")
        lines.append(visible_text)
    return lines
