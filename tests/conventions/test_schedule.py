"""Only the workers schedule work; Celery tasks are thin wrappers, sent as hints."""

from __future__ import annotations

import ast

from celery.beat import Scheduler

from rollback_portal.celery import app
from tests.conventions.sources import ROOT, parse_modules


def test_beat_schedule_has_no_project_tasks() -> None:
    assert set(Scheduler(app).schedule) <= {"celery.backend_cleanup"}  # built in, and a no-op here


def test_every_task_is_referenced() -> None:
    source = "\n".join((ROOT / name).read_text() for name in parse_modules() if not name.endswith("/tasks.py"))
    task_names = {f"apps.{name.split('/')[1]}.tasks.{task.name}" for name, task in _find_tasks()}
    assert task_names
    assert {name for name in task_names if name not in source} == set()


def test_tasks_contain_no_business_logic() -> None:
    """A task may have at most two statements besides its docstring."""
    long_tasks = [
        f"{name} {task.name}"
        for name, task in _find_tasks()
        if len([statement for statement in task.body if not _is_docstring(statement)]) > 2
    ]
    assert long_tasks == []


def _find_tasks() -> list[tuple[str, ast.FunctionDef]]:
    """Return (module path, function) for every decorated function in a tasks.py."""
    return [
        (name, node)
        for name, tree in parse_modules().items()
        if name.endswith("/tasks.py")
        for node in tree.body
        if isinstance(node, ast.FunctionDef) and node.decorator_list
    ]


def _is_docstring(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
