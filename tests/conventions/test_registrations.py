"""Registration hooks are named `register_*`, called only from `registrations.py`, and listed in the manual."""

from __future__ import annotations

import ast
import re

from tests.conventions.sources import (
    find_code_spans,
    get_callee,
    get_section,
    list_nodes,
    parse_modules,
    parse_table_rows,
    read_document,
)

REGISTRATIONS_RE = re.compile(r"apps/\w+/registrations\.py")
HOOK_PREFIX = "register_"
MAX_HOOKS = 24
# Functions with the prefix that do not register a callback for another app.
NOT_HOOKS = {
    "register_deployment": "stores a deployment",
    "register_deployments": "stores several deployments",
    "register_device": "stores a push subscription",
    "register_event_kind": "declares a constant in an app's events.py",
    "register_keys": "compares the local keys with the stored ones",
    "register_method": "declares a route of the Slack simulator",
    "register_releases": "stores the demo's deployments",
}
SIGNAL_CONNECT_CALLS = {"account_email_attempted.connect", "hook_received.connect"}
# The module that must import the users of each decorator, because only that is discovered.
DISCOVERED_MODULES = {
    "periodic_task": "tasks",
    **dict.fromkeys(("event_batch_handler", "event_handler"), "registrations"),
    **dict.fromkeys(("credential_validator", "event_feed", "live_topic", "picker_factory", "search_source"), "pages"),
}


def find_prefixed_functions() -> list[tuple[str, str]]:
    """Return (function name, module path) for every module-level function named `register_*`."""
    return [
        (node.name, path)
        for path, tree in parse_modules().items()
        for node in tree.body
        if isinstance(node, ast.FunctionDef) and node.name.startswith(HOOK_PREFIX)
    ]


def find_hooks() -> list[tuple[str, str]]:
    return [(name, path) for name, path in find_prefixed_functions() if name not in NOT_HOOKS]


def test_exempt_functions_exist() -> None:
    assert set(NOT_HOOKS) <= {name for name, _ in find_prefixed_functions()}


def test_hooks_are_called_only_from_registration_modules() -> None:
    expected_calls = {name for name, _ in find_hooks()} | SIGNAL_CONNECT_CALLS
    calls = [
        (path, node.lineno, name)
        for path, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.Call)
        # Match the callee by its full dotted name or by its last part.
        for name in {get_callee(node), get_callee(node).rpartition(".")[2]} & expected_calls
    ]
    assert {name for _, _, name in calls} == expected_calls, "Remove the hook that no app calls."
    misplaced = [f"{path}:{line} {name}" for path, line, name in calls if not REGISTRATIONS_RE.fullmatch(path)]
    assert misplaced == [], "Move the call to the app's registrations.py."


def test_registration_modules_register_only_through_hooks() -> None:
    """Catches a hook without the prefix, and a direct write to another app's registry."""
    registration_modules = {path: tree for path, tree in parse_modules().items() if REGISTRATIONS_RE.fullmatch(path)}
    assert len(registration_modules) > 10
    violations = [
        f"{path}:{node.lineno} {ast.unparse(node)}"
        for path, tree in registration_modules.items()
        for node in list_nodes(tree)
        if (isinstance(node, ast.Expr) and isinstance(node.value, ast.Call) and not _is_allowed_call(node.value))
        or (isinstance(node, ast.Subscript | ast.Attribute) and isinstance(node.ctx, ast.Store))
    ]
    assert violations == [], "Register through a function named register_*."


def _is_allowed_call(call: ast.Call) -> bool:
    callee = get_callee(call)
    is_hook = callee.rpartition(".")[2].startswith(HOOK_PREFIX)
    return is_hook or callee in SIGNAL_CONNECT_CALLS


def test_decorated_functions_are_discovered() -> None:
    modules = parse_modules()
    declarations = {
        (path, name)
        for path, tree in modules.items()
        for node in tree.body
        for decorator in getattr(node, "decorator_list", ())
        if isinstance(decorator, ast.Call) and (name := get_callee(decorator).rpartition(".")[2]) in DISCOVERED_MODULES
    }
    assert {name for _, name in declarations} == set(DISCOVERED_MODULES)
    for path, name in sorted(declarations):
        app = re.match(r"apps/\w+|rollback_portal", path)[0]
        discovered_path = f"{app}/{DISCOVERED_MODULES[name]}.py"
        assert discovered_path in modules, f"Create {discovered_path} and import {path} there."
        imported_paths = {
            f"{node.module}.{alias.name}".replace(".", "/") + ".py"
            for node in modules[discovered_path].body
            if isinstance(node, ast.ImportFrom)
            for alias in node.names
        }
        assert path in imported_paths, f"Import {path} in {discovered_path}."


def test_index_lists_every_hook_with_its_module() -> None:
    rows = parse_table_rows(get_section(read_document("architecture/mechanisms.md"), "Registration hooks"))
    documented = [(name, find_code_spans(cells[1])[0]) for cells in rows for name in find_code_spans(cells[0])]
    assert sorted(documented) == sorted(find_hooks())


def test_number_of_hooks_is_limited() -> None:
    assert len(find_hooks()) <= MAX_HOOKS, "Move the caller up a layer, or pass the value in."
