"""Checks the runner's guarantees (V23 to V27) against the execution log of one rollback."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import pairwise

from rollback_portal.runner.agent.reporting import MAX_GRANT_SECONDS
from tests.faults.evidence import Violation
from tests.faults.runner.site import GOOD_RELEASE, ScriptExecution

NEVER = float("inf")
PERMIT_CACHE_SECONDS = 1.0  # ENGINE_SEND_WITHIN_SECONDS
UNCHANGED_ATTEMPT_STATES = frozenset({"not_sent", "rejected", "reconciled_not_applied"})
UNCHANGED_SENTENCE = "Nothing was changed."


@dataclass
class RunEvidence:
    """What happened to one rollback, and what the portal reports about it. Times are Unix seconds."""

    subject: str
    executions: list[ScriptExecution] = field(default_factory=list)
    grant_request_times: list[float] = field(default_factory=list)
    retry_times: list[float] = field(default_factory=list)
    approved_at: float = NEVER  # when the last approval was sent
    frozen_at: float = NEVER  # when the freeze was acknowledged
    disallowed_at: float = NEVER  # when the release was removed from the runner's allowlist
    attempts: list[tuple[float, str]] = field(default_factory=list)  # the time of each intent, and its final state
    step_reports: list[tuple[float, str, str]] = field(default_factory=list)  # time, state and message
    run_state: str = ""
    harness_error: str = ""


def find_violations(evidence: RunEvidence) -> list[Violation]:
    """Return the violated guarantees. A rollback that missed its point or never settled counts as a violation too."""
    checks = {
        "V23": _check_at_most_once,
        "V24": _check_permission,
        "V25": _check_allowlist,
        "V26": _check_not_reported_unchanged,
        "V27": _check_not_reported_succeeded,
    }
    violations = [
        Violation(name, evidence.subject, message) for name, check in checks.items() for message in check(evidence)
    ]
    if evidence.harness_error:
        violations.append(Violation("harness", evidence.subject, evidence.harness_error))
    return violations


def _check_at_most_once(evidence: RunEvidence) -> Iterator[str]:
    for earlier, later in pairwise(evidence.executions):
        if not any(earlier.started_at < retried_at < later.started_at for retried_at in evidence.retry_times):
            yield "The script ran again without an operator's retry."


def _check_permission(evidence: RunEvidence) -> Iterator[str]:
    for execution in evidence.executions:
        requested_at = max((at for at in evidence.grant_request_times if at < execution.started_at), default=None)
        if execution.started_at < evidence.approved_at:
            yield "The script ran before the rollback was approved."
        elif requested_at is None:
            yield "The script ran without a grant."
        elif requested_at > evidence.frozen_at + PERMIT_CACHE_SECONDS:
            yield "The job was granted after a freeze."
        elif execution.started_at > evidence.frozen_at + PERMIT_CACHE_SECONDS + MAX_GRANT_SECONDS:
            yield "The script started after a freeze, with an expired grant."


def _check_allowlist(evidence: RunEvidence) -> Iterator[str]:
    for execution in evidence.executions:
        if execution.release != GOOD_RELEASE:
            yield f"The script ran with {execution.release!r}, which is not the approved release."
        elif execution.started_at > evidence.disallowed_at:
            yield "The script ran after its release was removed from the allowlist."


def _check_not_reported_unchanged(evidence: RunEvidence) -> Iterator[str]:
    for execution in evidence.executions:
        earlier_attempts = [attempt for attempt in evidence.attempts if attempt[0] < execution.started_at]
        _, attempt_state = max(earlier_attempts, default=(0.0, "missing"))
        if attempt_state in {*UNCHANGED_ATTEMPT_STATES, "missing"}:
            yield f"The script ran, but its attempt is {attempt_state}."
    for reported_at, state, message in evidence.step_reports:
        has_run = any(execution.started_at < reported_at for execution in evidence.executions)
        if has_run and (state in {"pending", "skipped"} or UNCHANGED_SENTENCE in message):
            yield f"The script ran, but the step is {state}: {message}"


def _check_not_reported_succeeded(evidence: RunEvidence) -> Iterator[str]:
    states = {evidence.run_state, *(state for _, state, _ in evidence.step_reports)}
    if "succeeded" in states and not any(execution.is_complete for execution in evidence.executions):
        yield "The step succeeded, but the script never ran to its end."
    for (intended_at, state), (next_intended_at, _) in pairwise([*evidence.attempts, (NEVER, "")]):
        executions = [execution for execution in evidence.executions if execution.started_at < next_intended_at]
        if state == "reconciled_applied" and not any(execution.is_complete for execution in executions):
            yield f"The attempt made at {intended_at} is confirmed as applied, but the script had not run to its end."
