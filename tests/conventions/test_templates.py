"""Template rules: no inline code, no unescaped output, and one root element per streamed fragment."""

from __future__ import annotations

import re

import pytest

from tests.conventions.roots import RootElementParser
from tests.conventions.sources import ROOT

TEMPLATES = sorted((ROOT / "templates").rglob("*.html"))
TEMPLATE_NAMES = [path.relative_to(ROOT / "templates").as_posix() for path in TEMPLATES]
INLINE_CODE_PATTERNS = {
    "inline script": re.compile(r"<script(?![^>]*\bsrc=)", re.IGNORECASE),
    "inline style": re.compile(r"<style\b|\sstyle\s*=", re.IGNORECASE),
    "inline event handler": re.compile(r"<[^>]*\son[a-z]+\s*=", re.IGNORECASE),
    "javascript: URL": re.compile(r"javascript:", re.IGNORECASE),
}
UNESCAPED_RE = re.compile(r"\|\s*safe(?:seq)?\b|\{%\s*autoescape\s+off")
PARTIAL_RE = re.compile(r'<hx-partial hx-target="#([^"]+)" hx-swap="outerMorph">\s*\{%\s*include "([^"]+)"')


def read_template(name: str) -> str:
    """Return a template without its comments."""
    text = (ROOT / "templates" / name).read_text()
    return re.sub(r"\{%\s*comment.*?endcomment\s*%\}|\{#.*?#\}", "", text, flags=re.DOTALL)


def find_streamed_fragments() -> list[tuple[str, str]]:
    """Return (root ID, template name) for every streamed fragment."""
    return sorted(
        {(match[1], match[2]) for name in TEMPLATE_NAMES for match in PARTIAL_RE.finditer(read_template(name))}
    )


def test_templates_have_no_inline_code_or_unescaped_output() -> None:
    patterns, violations = INLINE_CODE_PATTERNS | {"unescaped text": UNESCAPED_RE}, []
    for name in TEMPLATE_NAMES:
        text = read_template(name)
        violations += [(name, label) for label, pattern in patterns.items() if pattern.search(text)]
    assert violations == [("email/layout.html", "inline style")]  # mail clients load no stylesheets


def test_streamed_fragments_are_discovered() -> None:
    assert len(find_streamed_fragments()) >= 10


@pytest.mark.parametrize(
    ("target", "name"), find_streamed_fragments(), ids=[name for _, name in find_streamed_fragments()]
)
def test_fragment_has_one_root_matching_its_swap_target(target: str, name: str) -> None:
    parser = RootElementParser(re.sub(r"\{%.*?%\}", "", read_template(name), flags=re.DOTALL))
    # IDs may contain template variables; compare them as "*".
    expected_id = re.sub(r"\{\{.*?\}\}", "*", target)
    assert parser.loose_text == []
    assert len(parser.roots) == 1
    assert re.sub(r"\{\{.*?\}\}", "*", parser.roots[0] or "") == expected_id
