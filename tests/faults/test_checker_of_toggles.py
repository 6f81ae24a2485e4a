"""The toggle check (V18) reports toggles left on after a run has ended."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.faults.checker import find_violations
from tests.faults.evidence import Evidence
from tests.faults.samples import PLAN, RUN, build_entry, build_rollback, build_valid_evidence


def build_toggle_evidence(*, off_at: float | None, state: str = "succeeded") -> Evidence:
    """Return a run whose first step turns a flag on and whose second turns it off at `off_at`, if given."""
    first, second = PLAN["steps"]
    plan = {"steps": [{**first, "turns_on": "shield"}, {**second, "turns_off": "shield"}]}
    turned_on = build_entry(1, "attempt-1", 11.1, effects=({"kind": "flag", "flag": "shield", "on": True},))
    turned_off = build_entry(2, "attempt-2", off_at or 0, effects=({"kind": "flag", "flag": "shield", "on": False},))
    journal = [turned_on, turned_off] if off_at else [turned_on]
    return replace(build_valid_evidence(), rollbacks={RUN: build_rollback(plan=plan, state=state)}, journal=journal)


def list_v18_messages(evidence: Evidence) -> list[str]:
    """Return the messages of violations of V18 (no toggle is left on after a run ends)."""
    return [violation.what for violation in find_violations(evidence) if violation.check == "V18"]


@pytest.mark.parametrize("state", ["succeeded", "failed", "cancelled"])
def test_toggle_left_on_is_detected_in_every_final_state(state: str) -> None:
    assert list_v18_messages(build_toggle_evidence(off_at=None, state=state)) == [
        f"The run ended as {state} without resetting flag shield."
    ]


def test_toggle_turned_off_or_run_unfinished_is_valid() -> None:
    assert list_v18_messages(build_toggle_evidence(off_at=13.1)) == []
    assert list_v18_messages(build_toggle_evidence(off_at=None, state="needs_operator")) == []
