"""Step approvals: nothing is sent for a gated step, or after a gate, before it is approved."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from tests.faults.checks.content import find_vote_problem
from tests.faults.evidence import Evidence, Violation
from tests.faults.rows import Rollback, Step

STEP_APPROVED_EVENT = "rollback.step_agreed"


def v17_step_approved_before_request(evidence: Evidence) -> Iterator[Violation]:
    """V17: no request is sent before all required approvers approved that exact step of that plan."""
    for entry, attempt, rollback in evidence.sent:
        if attempt.kind != "apply":
            continue
        for step in evidence.steps_of.get(rollback.id, []):
            planned_step = rollback.planned.get(step.position, {})
            is_relevant = step.position == attempt.position or planned_step.get("kind") == "gate"
            # Check only the attempt's own step and earlier gates, and only if they require approval.
            if "approvals" not in planned_step or step.position > attempt.position or not is_relevant:
                continue
            if reason := _find_approval_problem(evidence, rollback, step, entry.received_at):
                subject = f"{rollback.id} step {attempt.position}"
                yield Violation(
                    "V17", subject, f"Request {entry.id} was sent before step {step.position} was approved: {reason}"
                )


def _find_approval_problem(evidence: Evidence, rollback: Rollback, step: Step, timestamp: float) -> str:
    """Return why the step was not approved at time `timestamp`, or an empty string."""
    expected_hash = compute_step_hash(rollback, step.position)
    granted = [
        request for request in evidence.questions.values() if request.subject == step.id and request.state == "granted"
    ]
    if not granted:
        return "no approval was granted."
    if granted[0].content_hash != expected_hash:
        return "the approval is for a different step."
    if reason := find_vote_problem(granted[0], rollback):
        return reason
    approval_times = [
        event.committed_at
        for event in evidence.events_of.get(rollback.id, [])
        if event.kind == STEP_APPROVED_EVENT and event.details.get("question") == granted[0].id
    ]
    return (
        ""
        if approval_times and min(approval_times) <= timestamp + evidence.limits.slack
        else "the approval came later."
    )


def compute_step_hash(rollback: Rollback, position: int) -> str:
    """Return the content hash of a step approval, computed independently of the product."""
    content = {
        "kind": "rollback.step",
        "rollback": rollback.id,
        "plan": rollback.plan_hash,
        "position": position,
        "step": _digest(rollback.planned[position]),
    }
    return _digest(content)


def _digest(value: Mapping[str, Any]) -> str:
    return hashlib.sha256(_format_jsonb(value).encode()).hexdigest()


def _format_jsonb(value: Any) -> str:
    """Serialize like Postgres `jsonb`: shorter keys first, with a space after each comma and colon."""
    if isinstance(value, Mapping):
        names = sorted(value, key=lambda name: (len(name.encode()), name.encode()))
        return "{" + ", ".join(f"{json.dumps(n, ensure_ascii=False)}: {_format_jsonb(value[n])}" for n in names) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_format_jsonb, value)) + "]"
    return json.dumps(value, ensure_ascii=False)
