"""Pages and messages do not reintroduce deprecated terms."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest
import yaml

from apps.playbooks.linter.messages import iter_strings
from tests.conventions.sources import ROOT, get_relative_path, list_nodes, parse_modules

DEPRECATED_TERMS_RE = re.compile(
    r"\b(must\s+agree|ways?\s+back|ways?\s+out|go(?:es|ing)?\s+forward|(?<!data-)airlock|whoever|put\s+right|not\s+well"
    r"|takes?\s+it\s+back|by\s+(?:itself|themselves)|somebody|nobody|everybody|anybody|anew|deeds?|ladders?|rungs?"
    r"|seats?|debts?|loudness|occupanc(?:y|ies)|counterparts?|mails|by\s+hand|at\s+once|under\s+way|puts?\s+back"
    r"|standing\s+agreements?|agreed\s+beforehand|told\s+afterwards|second\s+factor|incident\s+lead|short\s+name"
    r"|outside\s+probe|limit\s+broken|ready\s+texts?|gives\s+up|on\s+paper|working\s+alone|living\s+message"
    r"|lost\s+for\s+good|false\s+alarms?|first\s+steps|suspect(?:ed)?\s+releases?|(?<!automatic\s)proposals?"
    r"|precautions?|preconditions?|action\s+items?|kill\s+switch|environment\s+is\s+pinned|internal\s+updates?"
    r"|approval\s+gates?)\b",
    re.IGNORECASE,
)
GUESS_RE = re.compile(r"\b(?:likely|probabl[ey]|presumably)\b", re.IGNORECASE)
COMMENT_OR_VARIABLE_RE = re.compile(r"\{%\s*comment.*?endcomment\s*%\}|\{#.*?#\}|\{\{.*?\}\}", re.DOTALL)
TAG_RE = re.compile(r"\{%(.*?)%\}", re.DOTALL)
QUOTED_TEXT_RE = re.compile(r'"([^"]* [^"]*)"')  # text passed to a tag
HTML_TAG_RE = re.compile(r"<[^<>]*>")
TEXT_ATTRIBUTE_RE = re.compile(r'\b(?:aria-label|alt|placeholder|title)="([^"]*)"')
# Placeholders, code spans, and identifiers or paths joined by "_", "." or "/".
PLACEHOLDER_OR_IDENTIFIER_RE = re.compile(r"\{[^{}]*\}|`[^`]*`|\w*[_/][\w./-]*|\w+(?:\.\w+)+")
# SQL, GraphQL and regular expressions, which match other people's wording.
CODE_LITERAL_RE = re.compile(r"\b(?:SELECT|UPDATE|INSERT|WHERE)\b|^(?:query|mutation)\b.*\{|\(\?:|\\b|\w\|\w")
# Strings that keep an old term because they are stored, compared or an API field name, by file.
EXEMPT_TEXT = {
    "apps/approvals/rules/validation.py": "ladder:",
    "apps/chat/submissions.py": "plan proposals from chat",
    "apps/portal/navigation/page_search.py": "new create stop kill switch",
    "apps/checklists/models.py": "Post-mortem action items",
    "rollback_portal/adapters/gitlab/environment_rollback.py": "under way",
    "apps/providers/connections/allauth_adapters.py": "second factor",
    "rollback_portal/adapters/vercel/variable_restore.py": "Put back by the rollback portal",
}
# Migrations and simulators are not user-facing; imported documents keep their authors' wording.
EXCLUDED_PATHS_RE = re.compile(r"/migrations/|/simulat|^apps/runbook_import/(text|outline|extraction)/|^apps/demo/")


def iter_user_facing_text() -> Iterator[tuple[str, str]]:
    """Yield (location, text) for all user-facing text in templates, Python code and shipped playbooks."""
    for path in sorted((ROOT / "templates").rglob("*")):
        if path.suffix in {".html", ".txt"}:
            text = COMMENT_OR_VARIABLE_RE.sub(" ", path.read_text())
            text = TAG_RE.sub(lambda tag: " ".join(["", *QUOTED_TEXT_RE.findall(tag[1]), ""]), text)
            text = HTML_TAG_RE.sub(lambda tag: " ".join(["", *TEXT_ATTRIBUTE_RE.findall(tag[0]), ""]), text)
            yield get_relative_path(path), text
    for path in sorted([*ROOT.glob("playbooks/*.yaml"), *ROOT.glob("apps/demo/playbooks/teams/*.yaml")]):
        for field, text in iter_strings(yaml.safe_load(path.read_text())):
            if " " in text.strip():
                yield f"{get_relative_path(path)}:{field}", text
    for name, tree in parse_modules().items():
        if name.startswith(("apps/", "rollback_portal/")) and not EXCLUDED_PATHS_RE.search(name):
            yield from ((f"{name}:{line}", text) for line, text in _iter_message_literals(tree))


def _iter_message_literals(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Yield the string literals that contain a space, excluding docstrings."""
    docstring_ids = {id(node.value) for node in list_nodes(tree) if isinstance(node, ast.Expr)}
    for node in list_nodes(tree):
        if not isinstance(node, ast.Constant) or id(node) in docstring_ids:
            continue
        if isinstance(node.value, str) and " " in node.value.strip() and not CODE_LITERAL_RE.search(node.value):
            yield node.lineno, node.value


def find_deprecated_terms(text: str) -> list[str]:
    return DEPRECATED_TERMS_RE.findall(PLACEHOLDER_OR_IDENTIFIER_RE.sub("…", text))


@pytest.mark.parametrize(
    ("text", "terms"),
    [
        ("Nobody took the seat.", ["Nobody", "seat"]),
        ("Enable automatic proposals, or create a proposal.", ["proposal"]),
        ("Restore it by\nhand.", ["by\nhand"]),
        ("Permissions: {deeds}. See `ladder`, nobody_agrees, debt.created and /debts.", []),
    ],
)
def test_terms_are_found_in_prose_only(text: str, terms: list[str]) -> None:
    assert find_deprecated_terms(text) == terms


@pytest.fixture(scope="module")
def user_facing_text() -> list[tuple[str, str]]:
    return list(iter_user_facing_text())


def test_templates_code_and_playbooks_are_scanned(user_facing_text: list[tuple[str, str]]) -> None:
    locations = [location for location, _ in user_facing_text]
    for prefix in ("templates/", "apps/", "rollback_portal/sdk/", "apps/portal/backup/archive.py", "playbooks/"):
        assert any(location.startswith(prefix) for location in locations), prefix


def test_user_facing_text_has_no_deprecated_terms(user_facing_text: list[tuple[str, str]]) -> None:
    # A location is "file" or "file:line"; a string may start with its file's exempt text.
    violations = [
        f"{location}: {term}"
        for location, text in user_facing_text
        for term in find_deprecated_terms(text.removeprefix(EXEMPT_TEXT.get(location.partition(":")[0], "")))
    ]
    assert violations == []


def test_user_facing_text_does_not_guess(user_facing_text: list[tuple[str, str]]) -> None:
    """Name a cause only if the evidence singles it out. Otherwise say what was observed."""
    guesses = [location for location, text in user_facing_text if GUESS_RE.search(text)]
    assert guesses == []
