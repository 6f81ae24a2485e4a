"""Helpers shared by `test_fragments.py` and related tests."""

from __future__ import annotations

import re
from typing import Any

from tests.conventions.roots import RootElementParser

PARTIAL_RE = re.compile(
    r'<hx-partial hx-target="#([^"]+)" hx-swap="(outerMorph|innerHTML)">(.*?)</hx-partial>', re.DOTALL
)


def list_violations(rendered: str) -> list[tuple[Any, ...]]:
    """Return the fragments of a stream's response that have several roots or contain a form."""
    partials = PARTIAL_RE.findall(rendered)
    assert partials
    assert PARTIAL_RE.sub("", rendered).strip() == ""
    violations: list[tuple[Any, ...]] = []
    for target, swap, html in partials:
        parser = RootElementParser(html)
        if swap == "outerMorph" and (parser.roots != [target] or parser.loose_text):
            violations.append((target, "roots", parser.roots, parser.loose_text))
        # A form would carry one user's CSRF token to every viewer.
        if parser.forms or "csrf" in html:
            violations.append((target, "a form"))
    return violations
