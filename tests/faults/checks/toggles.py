"""Toggles that a run turns on are off again when it ends, in any final state."""

from __future__ import annotations

from collections.abc import Iterator

from tests.faults.checks.truth import FINAL_STATES
from tests.faults.evidence import Evidence, Violation
from tests.faults.rows import Rollback


def v18_no_toggle_left_on(evidence: Evidence) -> Iterator[Violation]:
    """V18: a run's last change to a toggle's flag comes from the `turns_off` step."""
    for rollback in evidence.rollbacks.values():
        toggles = {
            planned_step["turns_on"] for planned_step in rollback.planned.values() if planned_step.get("turns_on")
        }
        if toggles and rollback.state in FINAL_STATES:
            for flag in sorted(_find_flags_left_on(evidence, rollback)):
                yield Violation("V18", rollback.id, f"The run ended as {rollback.state} without resetting flag {flag}.")


def _find_flags_left_on(evidence: Evidence, rollback: Rollback) -> set[str]:
    """Return the flags that a step that `turns_on` was the last to change."""
    # flag -> (time of its last change, whether a `turns_on` step made that change)
    last_change: dict[str, tuple[float, bool]] = {}
    for attempt in evidence.attempts_of.get(rollback.id, []):
        planned_step = rollback.planned.get(attempt.position, {})
        for entry in evidence.entries_of.get(attempt.id, []) if planned_step.keys() & {"turns_on", "turns_off"} else ():
            effect_at = entry.effect_at or entry.received_at
            for effect in entry.effects:
                if effect["kind"] == "flag" and effect_at >= last_change.get(effect["flag"], (0.0, False))[0]:
                    last_change[effect["flag"]] = effect_at, "turns_on" in planned_step
    return {flag for flag, (_, on) in last_change.items() if on}
