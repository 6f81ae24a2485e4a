"""bin/check runs bandit, and every suppression must state its rule and reason."""

from __future__ import annotations

import re

from rollback_portal.instance.commands import check
from tests.conventions.sources import ROOT, parse_modules

NOSEC_RE = re.compile(r"#\s*nosec\b(.*)")
JUSTIFICATION_RE = re.compile(r" B\d{3}( B\d{3})* # \w.{8,}")


def test_every_suppression_names_its_rule_and_reason() -> None:
    # Each is (file name, text after the suppression marker), which must list rule IDs and then a reason.
    suppressions = [
        (name, match[1]) for name in parse_modules() for match in NOSEC_RE.finditer((ROOT / name).read_text())
    ]
    # Guard against the pattern matching nothing.
    assert len(suppressions) > 5
    assert [suppression for suppression in suppressions if not JUSTIFICATION_RE.fullmatch(suppression[1])] == []


def test_ci_runs_bandit() -> None:
    assert any("-m bandit" in step.arguments for step in check.CHECKS)
    assert "bin/check" in (ROOT / ".ci" / "run").read_text()
