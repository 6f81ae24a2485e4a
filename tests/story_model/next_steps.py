"""Watches the next step around the tasks that only catch up with stored facts, and around each message."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from django.core import mail

from apps.deployments.models import Deployment, Environment
from apps.health.models import Condition
from apps.incidents.models import Incident
from apps.rollbacks.diagnosis import Rule, diagnose
from apps.rollbacks.models import Rollback

CATCH_UP_TASKS = ("respond to failures", "record recoveries", "check readiness", "confirm readiness results")
ONGOING_LINE = re.compile(r"^\W*Since \d.*$", re.MULTILINE)


class StepReading(NamedTuple):
    facts: list[object]
    rule: Rule | None
    title: str


class NextStepWatcher:
    def __init__(self) -> None:
        self.last: StepReading | None = None

    @contextmanager
    def watch(self, task_name: str) -> Iterator[None]:
        """Raise `AssertionError` if the step changes while the facts stay the same."""
        if task_name not in CATCH_UP_TASKS or not (Condition.objects.exists() or Incident.objects.exists()):
            sent_count = len(mail.outbox)
            yield
            for email in mail.outbox[sent_count:]:
                check_message(email.body)
            return
        before = read_step()
        # The other tasks can learn more about the targets, which changes the title but not the rule.
        if self.last and self.last.facts == before.facts:
            assert self.last.rule == before.rule, f"No fact changed, but “{self.last.title}” became “{before.title}”."
        yield
        self.last = after = read_step()
        if before.facts == after.facts:
            assert before == after, f"“{task_name}” changed the next step from “{before.title}” to “{after.title}”."


def check_message(text: str) -> None:
    """A message that has just been sent gives the present step, and says "Since" only of an open condition."""
    title, ongoing_lines = re.search(r"^Next step: (.*)\.$", text, re.MULTILINE), ONGOING_LINE.findall(text)
    if not (title or ongoing_lines):
        return
    report = diagnose(Environment.objects.get(name="production")).report
    if title:
        assert title[1] == (report.next_step and report.next_step.title), f"The step is {report.next_step}: {text}"
    ongoing = [row.text.replace("`", "") for row in report.observed if row.is_ongoing]
    for line in ongoing_lines:
        assert any(row in line.replace("`", "") for row in ongoing), f"Only {ongoing} are open, but: {text}"


def read_step() -> StepReading:
    environment = Environment.objects.get(name="production")
    step = diagnose(environment).report.next_step
    return StepReading(list_facts(environment), step.rule if step else None, step.title if step else "")


def list_facts(environment: Environment) -> list[object]:
    """Return what was measured or done. An incident counts only for what a person said in it."""
    runs = Rollback.objects.select_related("approval_request").order_by("number")
    incidents = Incident.objects.order_by("number")
    return [
        (environment.live_id, environment.desired_id, environment.stuck_reason),
        *Condition.objects.order_by("since", "pk").values_list("pk", "until"),
        *Deployment.objects.order_by("deployed_at").values_list("pk", "verification_state", "good", "rolled_back_by"),
        *((run.state, run.approval_request.state, run.first_call_at, run.stored_outcome) for run in runs),
        *incidents.filter(declared_by__isnull=False).values_list("pk", "severity"),
        *incidents.exclude(resolved_at=None, suspect=None).values_list("pk", "resolved_at", "suspect"),
    ]
