"""Pages and messages use the field's words: what was said otherwise once does not come back."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from tests.conventions.sources import ROOT, modules, nodes

OLD = re.compile(
    r"\b(must\s+agree|ways?\s+back|ways?\s+out|go(?:es|ing)?\s+forward|(?<!data-)airlock|whoever|put\s+right|not\s+well"
    r"|takes?\s+it\s+back|by\s+(?:itself|themselves))\b",
    re.IGNORECASE,
)
SILENT = re.compile(r"\{%\s*comment.*?endcomment\s*%\}|\{#.*?#\}|\{\{.*?\}\}", re.DOTALL)
TAG = re.compile(r"\{%(.*?)%\}", re.DOTALL)
SENTENCE = re.compile(r'"([^"]* [^"]*)"')  # what a tag is given to say
# Migrations and simulators are not read by people; imported documents say what their authors say.
NOT_OURS = re.compile(r"/migrations/|/simulat|^apps/playbooks/documents/|^apps/demo/")


def said() -> Iterator[tuple[str, str]]:
    """Return (place, text) of everything that people read: templates, and what Python code says."""
    for path in sorted((ROOT / "templates").rglob("*")):
        if path.suffix in {".html", ".txt"}:
            text = SILENT.sub(" ", path.read_text())
            yield _name(path), TAG.sub(lambda tag: " ".join(SENTENCE.findall(tag[1])), text)
    for name, tree in modules().items():
        if name.startswith("apps/") and not NOT_OURS.search(name):
            yield from ((f"{name}:{line}", text) for line, text in _literals(tree))


def _name(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


def _literals(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Return the texts of a module without its docstrings; a message has a space, a name has none."""
    statements = {id(node.value) for node in nodes(tree) if isinstance(node, ast.Expr)}
    for node in nodes(tree):
        if not isinstance(node, ast.Constant) or id(node) in statements:
            continue
        if isinstance(node.value, str) and " " in node.value.strip():
            yield node.lineno, node.value


def test_no_page_and_no_message_uses_an_old_word() -> None:
    found = [f"{place}: {hit[0]}" for place, text in said() for hit in OLD.finditer(text)]
    assert found == []
