"""Profiles a step: SQL statements, transactions and commits per engine phase, and a Python profile.

Run with `python -m tests.benchmarks profile`. A phase is the innermost function in apps/rollbacks that ran the
statement. For pipelined statements, only the time to send them is counted.
"""

from __future__ import annotations

import cProfile
import io
import os
import pstats
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from django.db import connection

from apps.rollbacks.engine import loop
from apps.timeline.audit.batch import Batch, Statement
from apps.timeline.audit.pipeline import TransactionPipeline
from tests.benchmarks.world import Team


class QueryProfiler:
    """Counts and times the engine's SQL statements by calling function."""

    def __init__(self) -> None:
        self.statements: Counter[str] = Counter()
        self.commits: Counter[str] = Counter()
        self.seconds: defaultdict[str, float] = defaultdict(float)
        self.commit_seconds: defaultdict[str, float] = defaultdict(float)
        self.rules_seconds: defaultdict[str, float] = defaultdict(float)  # deferred triggers
        self.texts: Counter[str] = Counter()
        self.text_seconds: defaultdict[str, float] = defaultdict(float)

    def __call__(self, execute: Callable[..., Any], sql: str, *args: Any) -> Any:
        """Time one statement. A write outside a transaction also counts as a commit."""
        phase, started_at = _get_current_phase(), time.perf_counter()
        try:
            return execute(sql, *args)
        finally:
            elapsed = time.perf_counter() - started_at
            self.statements[phase] += 1
            self.seconds[phase] += elapsed
            self.texts[_abbreviate_sql(sql)] += 1
            self.text_seconds[_abbreviate_sql(sql)] += elapsed
            if not connection.in_atomic_block and sql.lstrip()[:6].upper() in {"UPDATE", "INSERT", "DELETE"}:
                self.commits[f"{phase} (autocommit)"] += 1

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count statements and commits in the block."""
        commit = connection._commit

        def timed_commit() -> None:
            phase, started_at = _get_current_phase(), time.perf_counter()
            connection.connection.execute("SET CONSTRAINTS ALL IMMEDIATE")
            constraints_checked_at = time.perf_counter()
            commit()
            self.commits[phase] += 1
            self.rules_seconds[phase] += constraints_checked_at - started_at
            self.commit_seconds[phase] += time.perf_counter() - constraints_checked_at

        send = TransactionPipeline.send

        def timed_send(pipeline: TransactionPipeline, first: Statement, batch: Batch, *args: Any) -> None:
            phase, started_at = _get_current_phase(), time.perf_counter()
            send(pipeline, first, batch, *args)
            texts = [first[0], *(sql for sql, _ in batch.iter_statements())]
            self.statements[phase] += len(texts)
            self.texts.update(map(_abbreviate_sql, texts))
            self.seconds[phase] += time.perf_counter() - started_at
            self.commits[phase] += 1

        connection._commit = timed_commit
        TransactionPipeline.send = timed_send  # type: ignore[method-assign]
        try:
            with connection.execute_wrapper(self):
                yield
        finally:
            TransactionPipeline.send = send  # type: ignore[method-assign]
            del connection._commit

    def format_table(self, steps: int) -> str:
        """Format the per-step metrics as Markdown tables."""
        lines = ["| phase | statements | ms | commits | deferred triggers, ms | ms |", "|---|---|---|---|---|---|"]
        for phase in sorted({*self.statements, *self.commits}, key=lambda entry: -self.seconds[entry]):
            metrics = [self.statements[phase], self.seconds[phase] * 1000, self.commits[phase]]
            metrics += [self.rules_seconds[phase] * 1000, self.commit_seconds[phase] * 1000]
            lines.append("| " + " | ".join([phase, *(f"{metric / steps:.2f}" for metric in metrics)]) + " |")
        sums = [self.statements.total(), sum(self.seconds.values()) * 1000, self.commits.total()]
        sums += [sum(self.rules_seconds.values()) * 1000, sum(self.commit_seconds.values()) * 1000]
        lines.append("| all | " + " | ".join(f"{entry / steps:.2f}" for entry in sums) + " |")
        lines += ["", "| statement | per step | ms each | ms per step |", "|---|---|---|---|"]
        for text, count in sorted(self.texts.items(), key=lambda entry: (-self.text_seconds[entry[0]], -entry[1]))[:30]:
            seconds = self.text_seconds[text]
            lines.append(
                f"| {text} | {count / steps:.2f} | {seconds * 1000 / count:.2f} | {seconds * 1000 / steps:.2f} |"
            )
        return "\n".join(lines)


def _get_current_phase() -> str:
    """Return "module.function" for the innermost caller in apps/rollbacks, skipping the generic write helpers."""
    frame = sys._getframe(1)
    while frame is not None:
        path = frame.f_code.co_filename
        if "/apps/rollbacks/" in path and not path.endswith(("/leased_run.py", "/optimistic_writes.py")):
            return f"{path.rpartition('/')[2][:-3]}.{frame.f_code.co_name}"
        frame = frame.f_back  # type: ignore[assignment]
    return "elsewhere"


def _abbreviate_sql(sql: str) -> str:
    """Shorten a statement to at most 90 characters for a Markdown table cell, omitting a SELECT's columns."""
    normalised = " ".join(sql.split())
    before, _, after = normalised.partition(" FROM ")
    return (f"SELECT … FROM {after}" if normalised.startswith("SELECT") and after else before)[:90].replace("|", "¦")


def _get_postgres_cpu_seconds() -> float:
    """Return the processor time that this connection's server process has used (Linux, same machine)."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        row = cursor.fetchone()
    fields = Path(f"/proc/{row[0] if row else 0}/stat").read_text().rpartition(")")[2].split()
    # After the command name, fields 11 and 12 are utime and stime, in clock ticks.
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _profile_call(run: Callable[[], None], rows: int) -> str:
    """Profile `run` and return the top `rows` functions by own time and by cumulative time."""
    profile, out = cProfile.Profile(), io.StringIO()
    profile.runcall(run)
    for order in ("tottime", "cumtime"):
        pstats.Stats(profile, stream=out).sort_stats(order).print_stats(rows)
    return out.getvalue()


def print_profile(steps: int) -> None:
    """Print the cost of one rollback, per step."""
    team = Team.make()
    revision = team.playbook(steps)

    def create_approved_rollback() -> Any:
        rollback = team.propose(revision)
        team.approve(rollback)
        return rollback

    loop.advance(create_approved_rollback().pk)
    rollbacks = [create_approved_rollback() for _ in range(5)]
    python_cpu, postgres_cpu = time.process_time(), _get_postgres_cpu_seconds()
    for rollback in rollbacks:
        loop.advance(rollback.pk)
    ms_per_step = 1000 / (len(rollbacks) * steps)
    python_cpu = (time.process_time() - python_cpu) * ms_per_step
    postgres_cpu = (_get_postgres_cpu_seconds() - postgres_cpu) * ms_per_step
    print(f"CPU time per step: {python_cpu:.1f} ms in Python, {postgres_cpu:.1f} ms in Postgres")
    rollback, cost = create_approved_rollback(), QueryProfiler()
    started_at = time.perf_counter()
    with cost.counting():
        loop.advance(rollback.pk)
    print(f"{(time.perf_counter() - started_at) * 1000 / steps:.1f} ms per step while counting\n")
    print(cost.format_table(steps))
    rollback = create_approved_rollback()
    print(_profile_call(lambda: loop.advance(rollback.pk), 40))
    rollback.refresh_from_db()
    assert rollback.state == "succeeded", rollback.state
