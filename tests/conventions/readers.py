"""Discovers the project's text parsers: every regular expression and every function that takes one string."""

from __future__ import annotations

import ast
import importlib
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import PurePath
from typing import Any

from tests.conventions.sources import list_nodes, parse_modules

EXCLUDED_PACKAGES = {"simulators", "management", "demo", "instance", "gallery"}
SEARCH_METHODS = {"search", "finditer", "findall", "sub", "subn", "split"}
# Parameter names for input written by people or other systems, in functions that only return a result. A playbook's
# `content` goes through the parser, which is included.
TEXT_PARAMETER_NAMES = {"text", "data", "raw", "markdown", "script", "query", "template", "line", "body"}
# Parsers whose parameter has another name.
OTHER_TEXT_FUNCTIONS = {
    "apps.web.bulk_import.table.decode_content",
    "rollback_portal.adapters.gitlab.outcomes.build_already_applied",
    "rollback_portal.adapters.neon.outcomes.already_done",
    "rollback_portal.sdk.account_identity.account.normalise_url",
    "rollback_portal.sdk.network.egress_policy.parse_policy",
}


@dataclass(frozen=True)
class Reader:
    """A callable that parses text, and the keywords that it looks for."""

    name: str
    read: Callable[[str], Any]
    words: tuple[str, ...] = ()


def find_patterns() -> Iterator[Reader]:
    """Yield every regular expression, using `search` or `match` as the code does."""
    trees = {
        _to_module_name(name): tree
        for name, tree in parse_modules().items()
        if not EXCLUDED_PACKAGES & set(PurePath(name).parts)
    }
    searched = {reference for module, tree in trees.items() for reference in _find_searched_patterns(module, tree)}
    for module, tree in trees.items():
        if "re" not in {alias.name for node in tree.body if isinstance(node, ast.Import) for alias in node.names}:
            continue
        values = vars(importlib.import_module(module))
        for name in _list_assigned_names(tree):
            for number, pattern in enumerate(_find_nested_patterns(values.get(name))):
                is_searched = (module, name) in searched or not isinstance(values[name], re.Pattern)
                yield _build_reader(f"{module}.{name}[{number}]", pattern, is_searched)
        for line, pattern, method in _find_inline_patterns(tree):
            yield _build_reader(f"{module}:{line}", pattern, method in SEARCH_METHODS)


def find_text_functions() -> Iterator[Reader]:
    """Yield every public function whose only required argument is text."""
    for name, tree in parse_modules().items():
        if EXCLUDED_PACKAGES & set(PurePath(name).parts):
            continue
        for node in tree.body:
            if (
                isinstance(node, ast.FunctionDef)
                and not node.name.startswith("_")
                and (kind := _get_text_argument_type(_to_module_name(name), node))
            ):
                function = getattr(importlib.import_module(_to_module_name(name)), node.name)
                yield Reader(
                    f"{_to_module_name(name)}.{node.name}",
                    _wrap_bytes_function(function) if kind == "bytes" else function,
                )


def _to_module_name(name: str) -> str:
    return name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _build_reader(name: str, pattern: re.Pattern[str], is_searched: bool) -> Reader:
    """Return a reader for the pattern, with up to four words from its source as keywords."""
    words = re.findall(r"[A-Za-z][a-z]{2,}", pattern.pattern)
    return Reader(name, pattern.search if is_searched else pattern.match, tuple(words[:4]))


def _wrap_bytes_function(function: Any) -> Callable[[str], Any]:
    return lambda text: function(text.encode())


def _get_text_argument_type(module: str, node: ast.FunctionDef) -> str:
    """Return "str" or "bytes" if the function's only required argument is text, otherwise ""."""
    parameters = [*node.args.posonlyargs, *node.args.args]
    required = parameters[: len(parameters) - len(node.args.defaults)]
    # A None in `kw_defaults` is a required keyword-only argument.
    if len(required) != 1 or None in node.args.kw_defaults:
        return ""
    if required[0].arg not in TEXT_PARAMETER_NAMES and f"{module}.{node.name}" not in OTHER_TEXT_FUNCTIONS:
        return ""
    kind = ast.unparse(required[0].annotation) if required[0].annotation else ""
    return "str" if "str" in kind else "bytes" if "bytes" in kind else ""


def _find_searched_patterns(module: str, tree: ast.Module) -> Iterator[tuple[str, str]]:
    """Yield (defining module, name) for each pattern that this module uses with a search method."""
    imports = {
        alias.asname or alias.name: (node.module or "", alias.name)
        for node in tree.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    for node in list_nodes(tree):
        if isinstance(node, ast.Attribute) and node.attr in SEARCH_METHODS and isinstance(node.value, ast.Name):
            yield imports.get(node.value.id, (module, node.value.id))


def _list_assigned_names(tree: ast.Module) -> list[str]:
    """Return the names that the module's top-level statements assign to."""
    target_lists = [getattr(node, "targets", None) or [getattr(node, "target", None)] for node in tree.body]
    return [target.id for targets in target_lists for target in targets if isinstance(target, ast.Name)]


def _find_nested_patterns(value: Any) -> Iterator[re.Pattern[str]]:
    """Yield the compiled string patterns in a value, searching collections recursively."""
    if isinstance(value, re.Pattern) and isinstance(value.pattern, str):
        yield value
    elif isinstance(value, list | tuple | frozenset | set):
        for element in value:
            yield from _find_nested_patterns(element)
    elif isinstance(value, dict):
        yield from _find_nested_patterns([*value, *value.values()])


def _find_inline_patterns(tree: ast.Module) -> Iterator[tuple[int, re.Pattern[str], str]]:
    """Yield inline patterns, such as re.search("…", text)."""
    for node in list_nodes(tree):
        if (
            isinstance(node, ast.Call)
            and node.args
            and (method := _get_re_function_name(node)) in {*SEARCH_METHODS, "match", "fullmatch"}
        ):
            pattern = node.args[0]
            if isinstance(pattern, ast.Constant) and isinstance(pattern.value, str):
                flags = {
                    part.attr for part in ast.walk(node) if isinstance(part, ast.Attribute) and part.attr.isupper()
                }
                yield node.lineno, re.compile(pattern.value, sum(getattr(re, flag) for flag in flags)), method


def _get_re_function_name(node: ast.Call) -> str:
    """Return "name" for a call to `re.name(...)`, or an empty string for any other call."""
    called = node.func
    is_re_call = isinstance(called, ast.Attribute) and isinstance(called.value, ast.Name) and called.value.id == "re"
    return called.attr if is_re_call and isinstance(called, ast.Attribute) else ""
