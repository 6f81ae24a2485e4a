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


@pytest.mark.parametrize("name", TEMPLATE_NAMES)
def test_template_has_no_inline_code_or_unescaped_output(name: str) -> None:
    text = read_template(name)
    violations = [label for label, pattern in INLINE_CODE_PATTERNS.items() if pattern.search(text)]
    violations += ["unescaped text"] if UNESCAPED_RE.search(text) else []
    needs_inline_styles = name == "email/layout.html"  # mail clients load no stylesheets
    assert violations == (["inline style"] if needs_inline_styles else [])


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
