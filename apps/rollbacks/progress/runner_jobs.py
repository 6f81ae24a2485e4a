"""Finds the runner jobs of a run's steps, and the runners that its remaining steps are waiting for."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from django.utils import timezone

from apps.providers import registry
from apps.providers.runners import JobSummary, get_visible_jobs
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.runner_availability import UnavailableRunner, list_unavailable_runners
from apps.rollbacks.states import FINAL_STATES, AttemptState
from rollback_portal.sdk.runners import JobKind

MAX_SHOWN_LINES = 100
MAX_LINE_LENGTH = 400
POLL_SECONDS = 1
SILENT_JOB_POLL_SECONDS = 2


@dataclass(frozen=True)
class StepJobs:
    """The jobs of one step, oldest first. `expects_job` means that its attempt in flight has not queued one yet."""

    step: Step
    summaries: Sequence[JobSummary]
    expects_job: bool

    @property
    def latest(self) -> JobSummary | None:
        return self.summaries[-1] if self.summaries else None

    @property
    def poll_seconds(self) -> int:
        """How often a page should check for changes, or 0 if none can come."""
        if self.expects_job:  # an attempt is about to queue one
            return POLL_SECONDS
        if self.latest is None or not self.latest.is_open:
            return 0
        if self.latest.job.runner.revoked_at:
            return 0
        # A job is silent if its runner has stopped reporting.
        return SILENT_JOB_POLL_SECONDS if self.latest.is_silent else POLL_SECONDS

    @property
    def needs_attention(self) -> bool:
        """Whether the latest job has no reliable result, or got one after the step stopped waiting."""
        return self.latest is not None and (self.latest.is_unresolved or self.latest.job.is_late)

    @cached_property
    def output_lines(self) -> list[str]:
        return self.latest.list_output_lines() if self.latest else []

    @property
    def shown_lines(self) -> list[tuple[int, str]]:
        """The numbered last lines of the latest job's output."""
        hidden_count = max(len(self.output_lines) - MAX_SHOWN_LINES, 0)
        numbered_lines = []
        for number, line in enumerate(self.output_lines[hidden_count:], start=hidden_count + 1):
            text = line if len(line) <= MAX_LINE_LENGTH else f"{line[:MAX_LINE_LENGTH]}…"
            numbered_lines.append((number, text))
        return numbered_lines

    def format_output(self) -> str:
        """Return the stored output of all jobs as plain text."""
        lines = []
        for number, summary in enumerate(self.summaries, start=1):
            lines.append(f"[Job {number}: {summary.label}]")
            lines.extend(summary.list_output_lines())
            lines.append("")
        return "\n".join(lines)

    @property
    def has_after_switch_output(self) -> bool:
        return bool(self.format_after_switch_output())

    def format_after_switch_output(self) -> str:
        """Return what each job's after_switch command printed, or why that is withheld, as plain text."""
        sections = []
        for number, summary in enumerate(self.summaries, start=1):
            reason = summary.after_switch_withheld_reason
            if text := f"The output is withheld. {reason}" if reason else summary.after_switch_output:
                sections.append(f"[Job {number}: {summary.label}]\n{text}\n")
        return "\n".join(sections)


def load_step_jobs(plan: PlanDocument, steps: Iterable[Step]) -> dict[int, StepJobs]:
    """Return the jobs by position for the steps that have been attempted on a runner.

    One query, or none if there are no such steps. The steps' attempts should be prefetched.
    """
    runner_steps = [step for step in steps if _runs_on_runner(plan, step) and step.attempts.all()]
    position_by_attempt = {str(attempt.pk): step.position for step in runner_steps for attempt in step.attempts.all()}
    jobs = list(get_visible_jobs().filter(attempt_id__in=position_by_attempt).select_related("runner").order_by("pk"))

    now = timezone.now()
    summaries = defaultdict(list)
    for job in jobs:
        position = position_by_attempt[job.attempt_id]
        summaries[position].append(JobSummary(job, now))
    attempt_ids_with_job = {job.attempt_id for job in jobs}
    return {
        step.position: StepJobs(step, summaries[step.position], expects_job=_expects_job(step, attempt_ids_with_job))
        for step in runner_steps
    }


def list_awaited_runners(rollback: Rollback, plan: PlanDocument, steps: Sequence[Step]) -> list[UnavailableRunner]:
    """Return the runners that unfinished steps need and that are unavailable now."""
    if rollback.state in FINAL_STATES:
        return []
    unfinished_specs = [plan["steps"][step.position - 1] for step in steps if not step.is_finished]
    return list_unavailable_runners(unfinished_specs)


def _runs_on_runner(plan: PlanDocument, step: Step) -> bool:
    """Return whether a runner executes the step. Routing its HTTP requests through a runner does not count."""
    has_runner = "runner" in plan["steps"][step.position - 1]
    return has_runner and registry.get_provider(step.provider).runner_kind != JobKind.HTTP


def _expects_job(step: Step, queued_ids: set[str]) -> bool:
    in_flight = (attempt for attempt in step.attempts.all() if attempt.state == AttemptState.IN_FLIGHT)
    return any(str(attempt.pk) not in queued_ids for attempt in in_flight)
