"""Size limits for files, folders and functions, and rules for module names and docstrings."""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import PurePath

from tests.conventions.sources import ROOT, count_lines, list_nodes, parse_modules

MAX_FILE_LINES = 500
MAX_FUNCTION_LINES = 60
MAX_FILES_PER_FOLDER = 26  # in apps/; excludes adapters, migrations and __init__.py
# Oversized files and their individual limits. Remove an entry once the file is shortened.
FILE_LENGTH_EXCEPTIONS: dict[str, int] = {}
GENERIC_MODULE_NAMES = {
    "utils",
    "util",
    "helpers",
    "helper",
    "common",
    "core",
    "misc",
    "managers",
    "handlers",
}
DEPLOYMENTS_APP = "apps/deployments/"  # where "service" is a domain noun


def test_no_file_exceeds_line_limit() -> None:
    lengths = {name: count_lines(name) for name in parse_modules()}
    assert {
        name: lines for name, lines in lengths.items() if lines > FILE_LENGTH_EXCEPTIONS.get(name, MAX_FILE_LINES)
    } == {}
    assert [name for name in FILE_LENGTH_EXCEPTIONS if lengths.get(name, 0) <= MAX_FILE_LINES] == [], (
        "Shortened: take it off the list."
    )


def test_no_folder_exceeds_file_limit() -> None:
    paths = [PurePath(name) for name in parse_modules() if name.startswith("apps/")]
    folders = Counter(path.parent.as_posix() for path in paths if path.name != "__init__.py")
    assert {folder: files for folder, files in folders.items() if files > MAX_FILES_PER_FOLDER} == {}


def test_no_function_exceeds_line_limit() -> None:
    functions = [
        (f"{name}:{node.lineno} {node.name}", (node.end_lineno or 0) - node.lineno + 1)
        for name, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    assert [function for function in functions if function[1] > MAX_FUNCTION_LINES] == []


def test_every_module_has_docstring() -> None:
    undocumented = [name for name, tree in parse_modules().items() if tree.body and not ast.get_docstring(tree)]
    assert undocumented == []


def test_every_public_function_has_docstring() -> None:
    undocumented = [
        f"{name}:{node.lineno} {node.name}"
        for name, tree in parse_modules().items()
        for node in tree.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)
        and not node.name.startswith("_")
        and not ast.get_docstring(node)
    ]
    assert undocumented == []


def test_no_module_has_generic_name() -> None:
    parts = {(name, part) for name in parse_modules() for part in name.removesuffix(".py").split("/")}
    exempt = {(name, "services") for name, _ in parts if name.startswith(DEPLOYMENTS_APP)}
    assert sorted(name for name, part in parts - exempt if part in GENERIC_MODULE_NAMES) == []


def test_no_private_function_is_unused() -> None:
    unused = [
        f"{name}:{node.lineno} {node.name}"
        for name, tree in parse_modules().items()
        for node in tree.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("_")
        if len(re.findall(rf"\b{node.name}\b", (ROOT / name).read_text())) == 1 and not node.decorator_list
    ]
    assert unused == []
