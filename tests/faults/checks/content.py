"""Approved content: every request matches the plan, and the required approvers approved that plan."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from tests.faults.evidence import Evidence, JournalEntry, Violation
from tests.faults.rows import ApprovalRequest, Rollback

UNSTARTED = {"awaiting_approval", "rejected", "expired"}


def v3_matches_approved_plan(evidence: Evidence) -> Iterator[Violation]:
    """V3: request, attempt and plan match, and a full quorum approved exactly this plan before the start."""
    for attempt in evidence.attempts.values():
        planned_step = evidence.get_planned_step(attempt)
        subject = f"{attempt.rollback} step {attempt.position}"
        call = _get_planned_call(planned_step, attempt.part, attempt.kind)
        if call is None:
            yield Violation("V3", subject, f"Attempt {attempt.number} is not in the plan.")
            continue
        if not planned_step.get("rendered_when_sent") and attempt.request_digest != compute_digest(call):
            yield Violation("V3", subject, f"The request digest of attempt {attempt.number} does not match the plan.")
        for entry in evidence.entries_of.get(attempt.id, []):
            if not _matches_call(entry, planned_step.get("provider", ""), call):
                message = f"Request {entry.id} ({entry.method} {entry.path}) does not match the plan."
                yield Violation("V3", subject, message)
    for rollback in evidence.rollbacks.values():
        yield from _check_approval(evidence, rollback)


def compute_digest(call: Mapping[str, Any]) -> str:
    """Return a call's request digest, computed independently of the product."""
    return hashlib.sha256(json.dumps(call, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def _get_planned_call(planned_step: Mapping[str, Any], part: str, kind: str) -> Mapping[str, Any] | None:
    """Return the call that the plan defines for this part of a step or its compensation, or None if there is none."""
    if kind == "compensate":
        return planned_step.get("compensation", {}).get(part)
    if planned_step.get("kind") != "action" or part not in planned_step.get("parts", [""]):
        return None
    return {"action": planned_step["action"], "parameters": planned_step["parameters"], "part": part}


def _matches_call(entry: JournalEntry, provider: str, call: Mapping[str, Any]) -> bool:
    """Return whether a request matches its planned call, using provider-specific rules."""
    parameters, action = call["parameters"], call["action"]
    if entry.slug != provider and provider != "http":
        return False
    match provider, action:
        case "vercel", "rollback" | "promote":
            return entry.method == "POST" and entry.path.endswith(f"/{action}/{parameters['deployment']}")
        case "launchdarkly", _:
            kinds = [instruction.get("kind") for instruction in _parse_body(entry).get("instructions", [])]
            expected_kinds = ["turnFlagOff" if action == "flags_off" else "turnFlagOn"]
            flags = [call["part"]] if call["part"] else parameters["flags"]
            return kinds == expected_kinds and entry.path.rpartition("/")[2] in flags
        case "upstash", "delete_prefix":
            command = _parse_body(entry)
            is_delete = isinstance(command, list) and command[0] in {"UNLINK", "DEL"}
            # The journal truncates long bodies, so their keys cannot be checked.
            return len(entry.body) >= 8192 or (
                is_delete and all(key.startswith(parameters["prefix"]) for key in command[1:])
            )
        case "http", _:
            return entry.method == parameters["method"] and entry.path.endswith(parameters["path"].partition("?")[0])
    return True


def _parse_body(entry: JournalEntry) -> Any:
    try:
        return json.loads(entry.body)
    except ValueError:
        return {}


def _check_approval(evidence: Evidence, rollback: Rollback) -> Iterator[Violation]:
    """Check that the plan matches its hash and that the run only started with valid approvals for that plan."""
    if rollback.plan_digest != rollback.plan_hash:
        yield Violation("V3", rollback.id, "The plan does not match its hash.")
    if rollback.approved_at is None:
        if evidence.attempts_of.get(rollback.id) or rollback.state not in {*UNSTARTED, "cancelled"}:
            yield Violation("V3", rollback.id, f"The run is {rollback.state} but was never approved.")
        return
    approval_request = evidence.questions.get(rollback.question)
    if approval_request is None or approval_request.content_hash != rollback.plan_hash:
        yield Violation("V3", rollback.id, "The approval request is for a different plan.")
    elif reason := find_vote_problem(approval_request, rollback):
        yield Violation("V3", rollback.id, reason)


def find_vote_problem(approval_request: ApprovalRequest, rollback: Rollback) -> str:
    """Return what is wrong with the votes that approved a run or step, or an empty string."""
    active_votes = [vote for vote in approval_request.votes if vote.withdrawn_at is None]
    approvals = [vote for vote in active_votes if vote.decision == "approve"]
    if any(vote.withdrawn_at is not None and vote.consumed_at is not None for vote in approval_request.votes):
        return "A withdrawn approval was consumed."
    if len({vote.person for vote in approvals}) != len(approvals):
        return "One user's approval was counted twice."
    if any(vote.person == rollback.requester for vote in approvals):
        return "The requester approved their own request."
    for vote in approvals:
        if vote.content_hash != approval_request.content_hash:
            return f"The approval by {vote.person} was for a different plan."
        if vote.consumed_at is None:
            return f"The approval by {vote.person} was not consumed."
        if vote.expires_at <= vote.consumed_at:
            return f"The approval by {vote.person} had expired when it was consumed."
        # `seats` maps each approver slot to the roles allowed to fill it; empty means any role.
        if approval_request.seats.get(vote.seat) and vote.role not in approval_request.seats[vote.seat]:
            return f"The approval by {vote.person} as {vote.role} does not match its approver slot."
    if unfilled_slots := set(approval_request.seats) - {vote.seat for vote in approvals}:
        return f"{len(unfilled_slots)} of {len(approval_request.seats)} required approvals are missing."
    return "The request was rejected." if any(vote.decision == "reject" for vote in active_votes) else ""
