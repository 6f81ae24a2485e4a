"""What the status pages say stands in one file; templates and modules only put it in its place."""

from __future__ import annotations

import ast
import re

import pytest

from apps.communications import status_words
from tests.conventions.sources import ROOT, module_names

TEMPLATES = [
    *(f"templates/communications/{name}.html" for name in ("public", "_told", "_status", "status", "link")),
    *(f"templates/communications/{name}.html" for name in ("_maintenance", "_maintenance_words")),
    "templates/parts/_impact_keys.html",
]
MODULES = [
    *(name for name in module_names() if name.startswith("apps/communications/status_page/")),
    "apps/communications/updates/incident_status.py",
    "apps/communications/subscribers/mail_texts.py",
]
BETWEEN = {"from", "until", "since", "by", "status"}  # what joins a time or a name to its sentence
HERE = "Write it in apps/communications/status_words.py, and {{ say.ITS_NAME }} here."


@pytest.mark.parametrize("name", TEMPLATES)
def test_a_template_has_no_words_of_its_own(name: str) -> None:
    text = re.sub(r"\{% comment.*?endcomment %\}", "", (ROOT / name).read_text(), flags=re.DOTALL)
    literals = re.findall(r'(?:fact|text|title)="([^"]+)"', " ".join(re.findall(r"\{%.*?%\}", text, re.DOTALL)))
    bare = re.sub(r"\{%.*?%\}|\{\{.*?\}\}", "", text, flags=re.DOTALL)
    labels = re.findall(r'(?:aria-label|title|alt|placeholder)="([^"]+)"', bare)
    words = re.findall(r"[^\W\d]+", " ".join([re.sub(r"<[^>]*>", " ", bare), *labels, *literals]))
    assert {word for word in words if word.lower() not in BETWEEN} == set(), HERE


@pytest.mark.parametrize("name", TEMPLATES)
def test_every_word_that_a_template_asks_for_is_there(name: str) -> None:
    asked = set(re.findall(r"\bsay\.([A-Z_]+)", (ROOT / name).read_text()))
    assert {word for word in asked if not hasattr(status_words, word)} == set()


@pytest.mark.parametrize("name", MODULES)
def test_a_module_has_no_sentence_of_its_own(name: str) -> None:
    """Docstrings and refusals are no words of the pages."""
    tree = ast.parse((ROOT / name).read_text())
    apart = [node for node in ast.walk(tree) if isinstance(node, ast.Raise) or _is_docstring(node)]
    left_out = {id(one) for node in apart for one in ast.walk(node)}
    texts = [node.value for node in ast.walk(tree) if isinstance(node, ast.Constant) and id(node) not in left_out]
    assert [text for text in texts if isinstance(text, str) and len(re.findall(r"\w+ ", text)) > 2] == [], HERE


def _is_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
