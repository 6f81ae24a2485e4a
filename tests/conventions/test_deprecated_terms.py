"""Pages and messages do not reintroduce deprecated terms."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from tests.conventions.sources import ROOT, get_relative_path, list_nodes, parse_modules

DEPRECATED_TERMS_RE = re.compile(
    r"\b(must\s+agree|ways?\s+back|ways?\s+out|go(?:es|ing)?\s+forward|(?<!data-)airlock|whoever|put\s+right|not\s+well"
    r"|takes?\s+it\s+back|by\s+(?:itself|themselves))\b",
    re.IGNORECASE,
)
COMMENT_OR_VARIABLE_RE = re.compile(r"\{%\s*comment.*?endcomment\s*%\}|\{#.*?#\}|\{\{.*?\}\}", re.DOTALL)
TAG_RE = re.compile(r"\{%(.*?)%\}", re.DOTALL)
QUOTED_TEXT_RE = re.compile(r'"([^"]* [^"]*)"')  # text passed to a tag
# Migrations and simulators are not user-facing; imported documents keep their authors' wording.
EXCLUDED_PATHS_RE = re.compile(r"/migrations/|/simulat|^apps/playbooks/documents/|^apps/demo/")


def iter_user_facing_text() -> Iterator[tuple[str, str]]:
    """Yield (location, text) for all user-facing text in templates and Python code."""
    for path in sorted((ROOT / "templates").rglob("*")):
        if path.suffix in {".html", ".txt"}:
            text = COMMENT_OR_VARIABLE_RE.sub(" ", path.read_text())
            yield get_relative_path(path), TAG_RE.sub(lambda tag: " ".join(QUOTED_TEXT_RE.findall(tag[1])), text)
    for name, tree in parse_modules().items():
        if name.startswith(("apps/", "rollback_portal/sdk/")) and not EXCLUDED_PATHS_RE.search(name):
            yield from ((f"{name}:{line}", text) for line, text in _iter_message_literals(tree))


def _iter_message_literals(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Yield the string literals that contain a space, excluding docstrings."""
    docstring_ids = {id(node.value) for node in list_nodes(tree) if isinstance(node, ast.Expr)}
    for node in list_nodes(tree):
        if not isinstance(node, ast.Constant) or id(node) in docstring_ids:
            continue
        if isinstance(node.value, str) and " " in node.value.strip():
            yield node.lineno, node.value


def test_templates_apps_and_sdk_are_scanned() -> None:
    locations = [location for location, _ in iter_user_facing_text()]
    for prefix in ("templates/", "apps/rollbacks/", "apps/providers/adapters/", "rollback_portal/sdk/"):
        assert any(location.startswith(prefix) for location in locations), prefix


def test_user_facing_text_has_no_deprecated_terms() -> None:
    violations = [
        f"{location}: {match[0]}"
        for location, text in iter_user_facing_text()
        for match in DEPRECATED_TERMS_RE.finditer(text)
    ]
    assert violations == []
