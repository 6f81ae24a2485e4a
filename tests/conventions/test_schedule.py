"""There is no schedule but the workers' own, and every task is one line that a hint or an earlier version sends."""

from __future__ import annotations

import ast

from celery.beat import Scheduler

from rollback_portal.celery import app
from tests.conventions.sources import ROOT, modules

# The Compose file once started a beat that sends these, and its container may outlive an upgrade.
OF_AN_EARLIER_BEAT = {
    "apps.rollbacks.tasks.advance_due",
    "apps.rollbacks.tasks.close_overdue",
    "apps.communications.tasks.deliver_due",
}


def test_a_beat_that_somebody_still_starts_sends_nothing() -> None:
    assert set(Scheduler(app).schedule) <= {"celery.backend_cleanup"}  # Celery's own, which has nothing to clean here


def test_every_task_is_called_by_somebody() -> None:
    text = "\n".join((ROOT / name).read_text() for name in modules() if not name.endswith("/tasks.py"))
    ours = {f"apps.{name.split('/')[1]}.tasks.{task.name}" for name, task in _tasks()}
    assert {name for name in ours if name not in text} == OF_AN_EARLIER_BEAT


def test_tasks_hold_no_business() -> None:
    long = [f"{name} {task.name}" for name, task in _tasks() if len([s for s in task.body if not _is_text(s)]) > 2]
    assert long == []


def _tasks() -> list[tuple[str, ast.FunctionDef]]:
    return [
        (name, node)
        for name, tree in modules().items()
        if name.endswith("/tasks.py")
        for node in tree.body
        if isinstance(node, ast.FunctionDef) and node.decorator_list
    ]


def _is_text(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
