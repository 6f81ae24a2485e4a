"""Finds everything of ours that reads texts: each pattern, and each function that takes one text."""

from __future__ import annotations

import ast
import importlib
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import PurePath
from typing import Any

from tests.conventions.sources import modules, nodes

NOT_READING = {"simulator", "simulation", "management", "demo", "instance", "gallery"}
SEARCHING = {"search", "finditer", "findall", "sub", "subn", "split"}
# What functions call that which people and other systems write. One text in, nothing but an answer out. The `content`
# of a playbook is read by the parser, which is among them.
TEXTS = {"text", "data", "raw", "markdown", "script", "query", "template", "line", "body"}


@dataclass(frozen=True)
class Reader:
    """Something that reads a text, with the words that it looks for."""

    name: str
    read: Callable[[str], Any]
    words: tuple[str, ...] = ()


def patterns() -> Iterator[Reader]:
    """Yield every regular expression, used as it is in the code: what is only matched is not searched for."""
    trees = {_dotted(name): tree for name, tree in modules().items() if not NOT_READING & set(PurePath(name).parts)}
    searched = {found for module, tree in trees.items() for found in _searched(module, tree)}
    for module, tree in trees.items():
        if "re" not in {alias.name for node in tree.body if isinstance(node, ast.Import) for alias in node.names}:
            continue
        values = vars(importlib.import_module(module))
        for name in _assigned(tree):
            for number, pattern in enumerate(_within(values.get(name))):
                is_searched = (module, name) in searched or not isinstance(values[name], re.Pattern)
                yield _reader(f"{module}.{name}[{number}]", pattern, is_searched)
        for line, pattern, verb in _written_in_place(tree):
            yield _reader(f"{module}:{line}", pattern, verb in SEARCHING)


def functions() -> Iterator[Reader]:
    """Yield every public function whose one necessary argument is a text."""
    for name, tree in modules().items():
        if NOT_READING & set(PurePath(name).parts):
            continue
        for node in tree.body:
            if isinstance(node, ast.FunctionDef) and not node.name.startswith("_") and (kind := _taken(node)):
                function = getattr(importlib.import_module(_dotted(name)), node.name)
                yield Reader(f"{_dotted(name)}.{node.name}", _of_bytes(function) if kind == "bytes" else function)


def _dotted(name: str) -> str:
    return name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _reader(name: str, pattern: re.Pattern[str], is_searched: bool) -> Reader:
    words = re.findall(r"[A-Za-z][a-z]{2,}", pattern.pattern)
    return Reader(name, pattern.search if is_searched else pattern.match, tuple(words[:4]))


def _of_bytes(function: Any) -> Callable[[str], Any]:
    return lambda text: function(text.encode())


def _taken(node: ast.FunctionDef) -> str:
    """Return "str" or "bytes" for a function that needs a text and nothing else, or an empty text."""
    given = [*node.args.posonlyargs, *node.args.args]
    needed = given[: len(given) - len(node.args.defaults)]
    if len(needed) != 1 or needed[0].arg not in TEXTS or None in node.args.kw_defaults:
        return ""
    kind = ast.unparse(needed[0].annotation) if needed[0].annotation else ""
    return "str" if "str" in kind else "bytes" if "bytes" in kind else ""


def _searched(module: str, tree: ast.Module) -> Iterator[tuple[str, str]]:
    """Yield module and name of every pattern that is looked for in texts here, wherever it was written."""
    came = {
        alias.asname or alias.name: (node.module or "", alias.name)
        for node in tree.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    for node in nodes(tree):
        if isinstance(node, ast.Attribute) and node.attr in SEARCHING and isinstance(node.value, ast.Name):
            yield came.get(node.value.id, (module, node.value.id))


def _assigned(tree: ast.Module) -> list[str]:
    found = [getattr(node, "targets", None) or [getattr(node, "target", None)] for node in tree.body]
    return [target.id for targets in found for target in targets if isinstance(target, ast.Name)]


def _within(value: Any) -> Iterator[re.Pattern[str]]:
    if isinstance(value, re.Pattern) and isinstance(value.pattern, str):
        yield value
    elif isinstance(value, list | tuple | frozenset | set):
        for each in value:
            yield from _within(each)
    elif isinstance(value, dict):
        yield from _within([*value, *value.values()])


def _written_in_place(tree: ast.Module) -> Iterator[tuple[int, re.Pattern[str], str]]:
    """Yield the patterns that stand where they are used: re.search("…", text)."""
    for node in nodes(tree):
        if isinstance(node, ast.Call) and node.args and (verb := _verb(node)) in {*SEARCHING, "match", "fullmatch"}:
            pattern = node.args[0]
            if isinstance(pattern, ast.Constant) and isinstance(pattern.value, str):
                flags = {
                    part.attr for part in ast.walk(node) if isinstance(part, ast.Attribute) and part.attr.isupper()
                }
                yield node.lineno, re.compile(pattern.value, sum(getattr(re, flag) for flag in flags)), verb


def _verb(node: ast.Call) -> str:
    called = node.func
    is_ours = isinstance(called, ast.Attribute) and isinstance(called.value, ast.Name) and called.value.id == "re"
    return called.attr if is_ours and isinstance(called, ast.Attribute) else ""
