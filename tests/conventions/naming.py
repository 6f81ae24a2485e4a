"""Rejects the names that STYLE.md bans. `bin/check` runs it as `python -m tests.conventions.naming`."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator, Mapping, Set
from pathlib import Path

from tests.conventions.naming_exemptions import EXEMPT_NAMES
from tests.conventions.sources import ROOT

SCANNED_DIRECTORIES = ("apps", "rollback_portal", "tests")
# Banned as whole names, in any case. `found_at` and `one_time_code` are fine.
VAGUE_NAMES = {
    *("one", "ones", "each", "thing", "things", "mine", "ours", "theirs", "whom", "because"),
    *(
        "found",
        "said",
        "told",
        "given",
        "asked",
        "wanted",
        "kept",
        "made",
        "shown",
        "chosen",
        "taken",
        "begun",
        "meant",
    ),
    *("deed", "deeds", "wish", "trouble", "standing", "way", "ways"),
}
SUPERLATIVE_LIMIT_RE = re.compile(r"(LONGEST|SHORTEST|MOST|FEWEST)(_[A-Z0-9_]+)?")
EXCEPTION_BASE_RE = re.compile(r".*(Error|Exception)|(.*\.)?(Http404|PermissionDenied|DoesNotExist)")


def iter_violations(tree: ast.Module) -> Iterator[tuple[int, str, str]]:
    """Yield (line, name, advice) for every banned name that the module defines."""
    for node in ast.walk(tree):
        if not (name := _get_defined_name(node)):
            continue
        line = getattr(node, "lineno", 0)
        if name.strip("_").lower() in VAGUE_NAMES:
            yield line, name, "name what it holds or does"
        elif SUPERLATIVE_LIMIT_RE.fullmatch(name.strip("_")):
            yield line, name, "name limits MAX_* or MIN_*, with the unit"
        elif _is_exception_class(node) and not name.endswith("Error"):
            yield line, name, "end exception names in Error"


def _get_defined_name(node: ast.AST) -> str | None:
    """Return the name that a node binds (variable, parameter, alias, attribute, function or class), if any."""
    match node:
        case ast.Name(id=name, ctx=ast.Store()) | ast.arg(arg=name) | ast.alias(asname=name):
            return name
        case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()):
            return name
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef() | ast.ExceptHandler() | ast.MatchAs():
            return node.name
    return None


def _is_exception_class(node: ast.AST) -> bool:
    return isinstance(node, ast.ClassDef) and any(EXCEPTION_BASE_RE.fullmatch(ast.unparse(base)) for base in node.bases)


def check_project(root: Path, exempt_names: Mapping[str, Set[str]]) -> list[str]:
    """Return a message for every banned name outside migrations, and for every exemption that is no longer needed."""
    unused_exemptions = {(path, name) for path, names in exempt_names.items() for name in names}
    messages = []
    for file in sorted(file for directory in SCANNED_DIRECTORIES for file in (root / directory).rglob("*.py")):
        path = file.relative_to(root).as_posix()
        if "/migrations/" in path:
            continue
        for line, name, advice in sorted(iter_violations(ast.parse(file.read_bytes(), path))):
            unused_exemptions.discard((path, name))
            if name not in exempt_names.get(path, ()):
                messages.append(f"{path}:{line}: `{name}`: {advice}")
    return [*messages, *(f"{path}: remove the unused exemption `{name}`" for path, name in sorted(unused_exemptions))]


def main(root: Path = ROOT, exempt_names: Mapping[str, Set[str]] = EXEMPT_NAMES) -> int:
    """Print the violations. Return 1 if there are any."""
    messages = check_project(root, exempt_names)
    if messages:
        print(*messages, "See STYLE.md, section Names.", sep="\n")
    return 1 if messages else 0


if __name__ == "__main__":
    sys.exit(main())
