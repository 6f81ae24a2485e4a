"""What pages and the API say about a job in each state, and how its output is prepared."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.providers.models import Runner, RunnerJob
from apps.providers.runners.summaries import JobSummary
from apps.rollbacks.models import Step
from apps.rollbacks.progress.runner_jobs import MAX_LINE_LENGTH, MAX_SHOWN_LINES, StepJobs

NOW = datetime(2026, 1, 1, tzinfo=UTC)
EARLIER = NOW - timedelta(minutes=1)


def summarise(**fields: Any) -> JobSummary:
    return JobSummary(RunnerJob(runner=Runner(enrolled_at=EARLIER, last_seen_at=NOW), **fields), NOW)


@pytest.mark.parametrize(
    ("fields", "mark"),
    [
        ({"state": "queued"}, "pending"),
        ({"state": "claimed"}, "pending"),
        ({"state": "started", "last_contact_at": NOW}, "running"),
        ({"state": "started", "last_contact_at": EARLIER}, "unknown"),  # no worker has marked it silent
        ({"state": "silent", "last_contact_at": NOW, "result": {"status": "silent"}}, "unknown"),
        ({"state": "withdrawn", "result": {"status": "not_started"}}, "skipped"),
        ({"state": "finished", "result": {"status": "finished", "exit_code": 0}}, "succeeded"),
        ({"state": "finished", "result": {"status": "finished", "exit_code": 3}}, "failed"),
        ({"state": "finished", "result": {"status": "finished", "exit_code": None}}, "unknown"),
        ({"state": "finished", "result": {"status": "interrupted", "exit_code": 0}}, "unknown"),
    ],
)
def test_only_exit_code_zero_is_a_success(fields: dict[str, Any], mark: str) -> None:
    assert summarise(**fields).mark == mark


@pytest.mark.parametrize(
    ("streamed", "stored", "last_lines"),
    [
        ("\x1b[32mok\x1b[0m\r\n10%\r100%\n", "", ["ok", "100%"]),
        ("one\ntwo\n", "one\ntwo\n", ["one", "two"]),
        ("", "one\n", ["one"]),
        ("one\n", "one\ntwo\n", ["one", "two"]),
    ],
)
def test_output_is_readable_and_has_its_end(streamed: str, stored: str, last_lines: list[str]) -> None:
    summary = summarise(state="finished", output=streamed, result={"status": "finished", "output": stored})
    assert summary.list_output_lines()[-2:] == last_lines


def test_page_shows_a_bounded_tail() -> None:
    jobs = StepJobs(Step(), [summarise(state="started", output="a\n" * 999 + "b" * 9999)], expects_job=False)
    number, line = jobs.shown_lines[-1]
    assert (len(jobs.shown_lines), number, len(line)) == (MAX_SHOWN_LINES, 1000, MAX_LINE_LENGTH + 1)
