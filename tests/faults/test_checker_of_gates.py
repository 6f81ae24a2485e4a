"""The step approval check (V17) reports requests sent before approval and accepts those sent after."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from tests.faults.checker import find_violations
from tests.faults.checks.step_approvals import STEP_APPROVED_EVENT, compute_step_hash
from tests.faults.evidence import Evidence
from tests.faults.samples import (
    EVENT_SPECS,
    PLAN,
    RUN,
    build_approval_request,
    build_rollback,
    build_step,
    build_valid_evidence,
    replace_events,
)

STEP_APPROVALS: dict[str, Any] = {"approvals": {"all_of": ["founder", "lead"]}}


def build_gated_evidence(approved_at: float = 12.5, *, gate: bool = False, **changes: Any) -> Evidence:
    """Return valid evidence in which the second step is approved `approved_at` seconds after the start.

    With `gate`, a gate replaces the first step. `changes` override fields of the approval request.
    """
    first, second = PLAN["steps"]
    steps = [{**first, "kind": "gate", **STEP_APPROVALS}, second] if gate else [first, {**second, **STEP_APPROVALS}]
    position, rollback = 1 if gate else 2, build_rollback(plan={"steps": steps})
    content = compute_step_hash(rollback, position)
    votes = tuple(replace(vote, content_hash=content) for vote in build_approval_request().votes)
    request_fields = {
        "id": "question-2",
        "kind": "rollback.step",
        "subject": "step",
        "content_hash": content,
        "votes": votes,
    }
    base_evidence = replace_events(
        build_valid_evidence(),
        # Add the approval event; each spec is (seconds after the start, kind, details).
        sorted(
            [*EVENT_SPECS, (approved_at, STEP_APPROVED_EVENT, {"question": "question-2"})], key=lambda line: line[0]
        ),
    )
    return replace(
        base_evidence,
        rollbacks={RUN: rollback},
        journal=base_evidence.journal[1:] if gate else base_evidence.journal,
        steps=[build_step(n, 10 + 2 * n, id="step" if n == position else "", agreement="granted") for n in (1, 2)],
        questions={
            "question-1": build_approval_request(),
            "question-2": build_approval_request(**{**request_fields, **changes}),
        },
    )


def list_v17_messages(evidence: Evidence) -> list[str]:
    """Return the messages of violations of V17 (no request before its step is approved)."""
    return [violation.what for violation in find_violations(evidence) if violation.check == "V17"]


@pytest.mark.parametrize("gate", [False, True])
def test_request_after_approval_is_valid(gate: bool) -> None:
    # The first affected request is sent at 13.1s; the approvals here are earlier.
    assert list_v17_messages(build_gated_evidence(11.5 if gate else 12.5, gate=gate)) == []


@pytest.mark.parametrize(
    ("evidence", "reason"),
    [
        (build_gated_evidence(13.9), "approval came later"),
        (build_gated_evidence(13.9, gate=True), "approval came later"),
        (build_gated_evidence(state="rejected"), "no approval was granted"),
        (build_gated_evidence(subject="another step"), "no approval was granted"),
        (build_gated_evidence(content_hash="other"), "different step"),
        (build_gated_evidence(votes=()), "required approvals are missing"),
    ],
)
def test_request_before_approval_is_detected(evidence: Evidence, reason: str) -> None:
    (message,) = list_v17_messages(evidence)
    assert reason in message
