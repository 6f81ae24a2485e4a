"""All status page text is defined in one module, not hard-coded in templates or other modules."""

from __future__ import annotations

import ast
import re

import pytest

from apps.status_pages import status_labels
from tests.conventions.sources import ROOT, list_module_paths

TEMPLATES = [
    *(f"templates/status_pages/{name}.html" for name in ("public", "_updates", "_status", "status", "link")),
    *(f"templates/status_pages/{name}.html" for name in ("_maintenance", "_maintenance_details")),
    "templates/status_pages/_component_history.html",
    *(
        f"templates/status_pages/{name}.html"
        for name in ("_timeline", "_past_incidents", "_status_hero", "_next_update")
    ),
    *(f"templates/status_pages/{name}.html" for name in ("_impacts", "_incident_rows", "_public_incident")),
    *(f"templates/status_pages/{name}.html" for name in ("_notices", "_open_incidents", "_services")),
    *(f"templates/status_pages/{name}.html" for name in ("_order_link", "_subscribe_button")),
]
MODULES = [
    *(name for name in list_module_paths() if name.startswith("apps/status_pages/status_page/")),
    "apps/status_pages/updates/incident_status.py",
    "apps/status_pages/updates/milestones.py",
    "apps/status_pages/subscribers/email_texts.py",
]
ALLOWED_WORDS = {"from", "to", "until", "since", "by", "status"}  # connecting words around times and names
FAILURE_HINT = "Define the text in apps/status_pages/status_labels.py and use {{ labels.CONSTANT_NAME }} here."


@pytest.mark.parametrize("name", TEMPLATES)
def test_template_has_no_hardcoded_text(name: str) -> None:
    text = re.sub(
        r"\{% comment.*?endcomment %\}|\{% block (?:body_class|referrer_policy).*?endblock %\}",
        "",
        (ROOT / name).read_text(),
        flags=re.DOTALL,
    )
    literals = re.findall(r'(?:fact|text|title)="([^"]+)"', " ".join(re.findall(r"\{%.*?%\}", text, re.DOTALL)))
    static_html = re.sub(r"\{%.*?%\}|\{\{.*?\}\}", "", text, flags=re.DOTALL)
    labels = re.findall(r'(?:aria-label|title|alt|placeholder)="([^"]+)"', static_html)
    hardcoded_words = re.findall(r"[^\W\d]+", " ".join([re.sub(r"<[^>]*>", " ", static_html), *labels, *literals]))
    assert {word for word in hardcoded_words if word.lower() not in ALLOWED_WORDS} == set(), FAILURE_HINT


@pytest.mark.parametrize("name", TEMPLATES)
def test_template_text_constants_exist(name: str) -> None:
    constant_names = set(re.findall(r"\blabels\.([A-Z_]+)", (ROOT / name).read_text()))
    assert {word for word in constant_names if not hasattr(status_labels, word)} == set()


@pytest.mark.parametrize("name", MODULES)
def test_module_has_no_hardcoded_sentences(name: str) -> None:
    """Docstrings and exception messages are exempt."""
    tree = ast.parse((ROOT / name).read_text())
    excluded_nodes = [node for node in ast.walk(tree) if isinstance(node, ast.Raise) or _is_docstring(node)]
    excluded_ids = {id(child) for node in excluded_nodes for child in ast.walk(node)}
    texts = [node.value for node in ast.walk(tree) if isinstance(node, ast.Constant) and id(node) not in excluded_ids]
    assert [text for text in texts if isinstance(text, str) and len(re.findall(r"\w+ ", text)) > 2] == [], FAILURE_HINT


def _is_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
