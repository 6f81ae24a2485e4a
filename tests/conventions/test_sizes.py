"""Size limits for source files and functions, and a check for unused private functions."""

from __future__ import annotations

import ast
import re
from collections import Counter

from tests.conventions.sources import ROOT, count_lines, list_nodes, parse_modules

MAX_FILE_LINES = 500
MAX_FUNCTION_LINES = 60  # excluding the docstring


def test_source_rules_cover_apps_adapters_and_sdk() -> None:
    for package in ("apps/rollbacks/", "rollback_portal/adapters/", "rollback_portal/sdk/"):
        assert any(name.startswith(package) for name in parse_modules()), package


def test_no_file_exceeds_line_limit() -> None:
    lengths = {name: count_lines(name) for name in parse_modules()}
    assert {name: lines for name, lines in lengths.items() if lines > MAX_FILE_LINES} == {}


def test_no_function_exceeds_line_limit() -> None:
    lengths = {
        f"{name}:{node.lineno} {node.name}": _count_function_lines(node)
        for name, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }
    assert {function: lines for function, lines in lengths.items() if lines > MAX_FUNCTION_LINES} == {}


def _count_function_lines(function: ast.FunctionDef | ast.AsyncFunctionDef) -> int:
    docstring_lines = _count_node_lines(function.body[0]) if ast.get_docstring(function) else 0
    return _count_node_lines(function) - docstring_lines


def _count_node_lines(node: ast.stmt) -> int:
    return (node.end_lineno or node.lineno) - node.lineno + 1


def test_no_private_function_is_unused() -> None:
    """An undecorated private function is unused if its name appears only once in its file."""
    unused = []
    for name, tree in parse_modules().items():
        name_counts = Counter(re.findall(r"\b_\w*", (ROOT / name).read_text()))
        unused += [
            f"{name}:{node.lineno} {node.name}"
            for node in tree.body
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("_")
            if name_counts[node.name] == 1 and not node.decorator_list
        ]
    assert unused == []
