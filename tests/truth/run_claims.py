"""Extracts what pages and the API report about a stopped run, and compares it with the providers."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from tests.truth.claims import Claim

CHANGED_EFFECTS = frozenset({"changed", "partial"})
UNCONFIRMED_EFFECTS = frozenset({"unknown", "manual"})


def collect_run_claims(
    run: Mapping[str, Any], get_page: Callable[[str], str], has_changed: Mapping[int, bool], live_version: str
) -> Iterator[Claim]:
    """Yield every claim about a stuck, failed or cancelled run. `has_changed` is the truth for each step position."""
    summary, source = run["failure_summary"], f"GET /rollbacks/{run['reference']}"
    for effect, positions in summary["effects"].items():
        for position in positions:
            is_correct = None if effect in UNCONFIRMED_EFFECTS else (effect in CHANGED_EFFECTS) == has_changed[position]
            yield Claim(source, f"step {position}", effect, is_correct)
    for position in summary["not_run"]:
        yield Claim(source, f"step {position}", "not run", not has_changed.get(position))
    reported = summary["live_version"]
    yield Claim(source, "live", reported, reported == live_version if reported else None)
    for path in (f"/rollbacks/{run['id']}/", f"/rollbacks/{run['id']}/steps/{summary['position']}/"):
        yield from _extract_page_claims(path, get_page(path), run, has_changed)


def _extract_page_claims(
    path: str, html: str, run: Mapping[str, Any], has_changed: Mapping[int, bool]
) -> Iterator[Claim]:
    rows = dict(re.findall(r'data-effect="(\w+)">.*?<dd>(.*?)</dd>', html))
    assert rows, f"{path} has no summary"
    if "none" in rows:
        yield Claim(path, "changes", "none", not any(has_changed.values()))
    for step in run["steps"]:
        if has_changed.get(step["position"]):
            is_disclosed = any(step["name"] in rows.get(effect, "") for effect in CHANGED_EFFECTS | UNCONFIRMED_EFFECTS)
            yield Claim(path, f"step {step['position']}", rows, is_disclosed)
