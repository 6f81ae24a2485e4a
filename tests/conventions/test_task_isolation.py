"""Every periodic task hands its items to `apps.core.task_isolation` instead of looping over them itself."""

import ast
import inspect
import textwrap

import pytest

from apps.core.periodic_tasks import list_periodic_tasks

ISOLATING_FUNCTIONS = {
    "process_batch",
    "process_concurrently",
    "process_due",
    "process_each",
    "process_per_destination",
    "process_queue",
    "run_phases",
}
LOOPS_AND_HANDLERS = (ast.For, ast.Try, ast.GeneratorExp, ast.ListComp, ast.SetComp, ast.DictComp)
TASKS_WITHOUT_ITEMS = {"delete old chat submissions", "delete unconfirmed subscribers", "detect clock jumps"}
# Functions that leave the isolation to the one that they call.
DELEGATES = {
    "anchor_audit_logs": "write_due_anchors",
    "deliver_due": "delivery.deliver",
    "deliver_pages": "delivery.deliver",
    "deliver_anchors": "deliver_pending_anchors",
    "probe_due_environments": "_probe_environments",
    "run_due_probes": "_start_due_rounds",
    "run_if_due": "verify_all",
}
# Their loops only select or group values that are already in memory.
ALLOWED_LOOPS = {
    "poll_due",
    "run_due_counts",
    "verify_all",
    "withdraw_all",
}


def resolve(function, dotted_name):
    name, *attributes = dotted_name.split(".")
    value = function.__globals__[name]
    for attribute in attributes:
        value = getattr(value, attribute)
    return value


def walk_own_body(node):
    """Skip nested functions, which are the handlers of single items."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.FunctionDef):
            yield child
            yield from walk_own_body(child)


def list_violations(function):
    function = inspect.unwrap(function)
    name = function.__name__
    if name in DELEGATES:
        return list_violations(resolve(function, DELEGATES[name]))
    nodes = list(walk_own_body(ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]))
    calls = [node for node in nodes if isinstance(node, ast.Call)]
    called_names = {ast.unparse(call.func) for call in calls}
    violations = []
    if not called_names & ISOLATING_FUNCTIONS:
        violations.append(f"{name} does not use apps.core.task_isolation")
    has_loop = "map" in called_names or any(isinstance(node, LOOPS_AND_HANDLERS) for node in nodes)
    if has_loop and name not in ALLOWED_LOOPS:
        violations.append(f"{name} has its own loop or error handling")
    for phase in [argument for call in calls if ast.unparse(call.func) == "run_phases" for argument in call.args]:
        phase_name = ast.unparse(phase.args[0] if isinstance(phase, ast.Call) else phase)  # unwrap a partial
        violations += list_violations(resolve(function, phase_name))
    return violations


def test_every_periodic_task_isolates_its_items():
    assert {task.name for task in list_periodic_tasks()} > TASKS_WITHOUT_ITEMS
    tasks = [task for task in list_periodic_tasks() if task.name not in TASKS_WITHOUT_ITEMS]

    assert [violation for task in tasks for violation in list_violations(task.function)] == []


def sum_rows():
    return sum(row for row in range(3))


def map_rows():
    return sum(map(abs, range(3)))


@pytest.mark.parametrize("function", [sum_rows, map_rows])
def test_task_with_its_own_loop_is_rejected(function):
    assert len(list_violations(function)) == 2
