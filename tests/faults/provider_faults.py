"""Provider faults for one execution: ambiguous responses (F10), stale reads (F11) and drift (F12)."""

from __future__ import annotations

import random
from typing import Any

from tests.faults.rig import VERSIONS, Rig, Slot

# Fault kinds for mutating requests, with their weights; only some kinds take `seconds`.
WRITE_FAULT_WEIGHTS: dict[str, int] = {
    "status": 4, "status_after": 5, "hang_before": 3, "hang_after": 4, "reset_before": 4, "reset_after": 5,
    "truncate": 3, "html": 2, "not_json": 3, "error_body": 2, "wrong_id": 2, "delay": 4, "redirect": 1, "drip": 1,
}  # fmt: skip
READ_FAULT_WEIGHTS: dict[str, int] = {"status": 4, "reset_before": 3, "html": 1, "truncate": 1, "hang_before": 1}
ERROR_STATUSES = (429, 500, 502, 503)
DENIAL_STATUSES = (401, 403)  # must stop the run for an operator, never fail it
POST_EFFECT_STATUSES = (500, 502, 504)
# Each provider's settle time as declared by its actions; delay plus staleness must stay below it.
SETTLE_SECONDS = {"vercel": 3.0, "launchdarkly": 1.0, "slack": 2.0, "pagerduty": 2.0, "http": 2.0}
PROVIDERS = ("vercel", "launchdarkly", "slack", "pagerduty", "http")
MARKS = {"slack": r"{slot}[\s\S]*rollback-portal:"}  # step messages only, not approval requests


def choose_faults(rng: random.Random, slot: Slot) -> list[dict[str, Any]]:
    """Return zero to three random provider faults for one execution."""
    faults = []
    for _ in range(rng.choices((0, 1, 2, 3), (15, 35, 35, 15))[0]):
        faults.append(rng.choices((_build_write_fault, _build_read_fault, _build_stale_fault), (6, 2, 2))[0](rng, slot))
    return faults


def drift(rig: Rig, slot: Slot, rng: random.Random, target: str) -> None:
    """Move production externally to a version other than the run's target, which would count as success."""
    others = [number for number, version in enumerate(VERSIONS) if version != target]
    deployment = f"dpl_{slot.name}{rng.choice(others)}"
    rig.simulators.run_action("vercel", "move", project=f"prj_{slot.name}", deployment=deployment)


def inject(rig: Rig, faults: list[dict[str, Any]]) -> None:
    """Add faults to the simulators' script."""
    if faults:
        rig.simulators.control("faults", {"faults": faults})


def remove_faults(rig: Rig, slot: Slot) -> list[dict[str, Any]]:
    """Remove a slot's faults and return them with their hit counts."""
    removed_faults: list[dict[str, Any]] = rig.simulators.control(f"faults?mark={slot.name}", method="DELETE")
    return removed_faults


def _build_write_fault(rng: random.Random, slot: Slot) -> dict[str, Any]:
    """Return a random fault for mutating requests; `mark` restricts it to this slot's requests."""
    slug = rng.choice(PROVIDERS)
    kind = rng.choices(list(WRITE_FAULT_WEIGHTS), list(WRITE_FAULT_WEIGHTS.values()))[0]
    fault = {"kind": kind, "slug": slug, "mark": MARKS.get(slug, "{slot}").replace("{slot}", slot.name)}
    if kind in {"status", "status_after"}:
        # No provider returns 429 or 503 after an effect: both are documented as "nothing was done".
        fault["status"] = rng.choice((*ERROR_STATUSES, *DENIAL_STATUSES) if kind == "status" else POST_EFFECT_STATUSES)
        if fault["status"] == 429:
            fault["retry_after"] = rng.choice(("1", "2", "0"))
    if kind in {"hang_before", "hang_after"}:
        fault["seconds"] = round(rng.uniform(0.3, 3.0), 2)
    if kind == "delay":  # takes effect after the client times out, within a bound
        fault["seconds"] = round(rng.uniform(0.3, 1.0 + 0.4 * SETTLE_SECONDS[slug]), 2)
    if kind == "drip":
        fault["seconds"] = 0.05
    # One time in five the fault fires twice; one time in five it skips the first matching request.
    return fault | {"times": rng.choices((1, 2), (8, 2))[0], "skip": rng.choices((0, 1), (8, 2))[0]}


def _build_read_fault(rng: random.Random, slot: Slot) -> dict[str, Any]:
    """Return a random fault for one to four of this slot's read requests."""
    kind = rng.choices(list(READ_FAULT_WEIGHTS), list(READ_FAULT_WEIGHTS.values()))[0]
    # The slice leaves out the generic "http" provider.
    fault: dict[str, Any] = {"kind": kind, "slug": rng.choice(PROVIDERS[:4]), "mark": slot.name, "reads": True}
    if kind == "status":
        # The slice leaves out 429, so only server errors remain.
        fault["status"] = rng.choice((*ERROR_STATUSES[1:], *DENIAL_STATUSES))
    if kind == "hang_before":
        fault["seconds"] = round(rng.uniform(0.3, 2.0), 2)
    return fault | {"times": rng.randint(1, 4)}


def _build_stale_fault(rng: random.Random, slot: Slot) -> dict[str, Any]:
    """Return a fault that serves this slot outdated state for less than the provider's settle time."""
    slug = rng.choice(("vercel", "launchdarkly", "slack", "pagerduty"))
    return {
        "kind": "stale",
        "slug": slug,
        "mark": slot.name,
        "reads": True,
        "times": rng.randint(1, 8),
        "flapping": rng.random() < 0.3,
        "seconds": round(rng.uniform(0.1, 0.4) * SETTLE_SECONDS[slug], 2),
    }
