"""Compares the verdicts with the truth, and formats the results."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.benchmarks.faulty_releases.service import Observation
from tests.benchmarks.faulty_releases.truth import Truth

TABLE_HEADER = (
    "| Kind | Truth | Page views | Failed | Without the worst outage | Slowdown | Verdict | Minutes | Coverage |\n"
    "|---|---|---|---|---|---|---|---|---|"
)


@dataclass(frozen=True)
class Result:
    """The outcome of one scenario."""

    kind: str
    is_meant_to_be_faulty: bool
    truth: Truth
    baseline: Observation
    candidate: Observation
    may_be_inconclusive: bool
    has_paths: bool = True
    may_be_missed: bool = False


def format_row(result: Result) -> str:
    truth, candidate = result.truth, result.candidate
    cells = [
        result.kind,
        "faulty" if truth.is_faulty else "healthy",
        str(truth.page_views),
        f"{truth.failed_percent:.1f}%",
        f"{truth.sustained_failed_percent:.1f}%",
        f"{truth.slowdown:.1f}" if truth.slowdown else "",
        candidate.verdict.state,
        f"{(candidate.decided_at - candidate.deployed_at) / 60:.1f}",
        candidate.verdict.coverage,
    ]
    return f"| {' | '.join(cells)} |"


def format_report(results: Sequence[Result]) -> str:
    """Return the table, the totals, and any scenario whose truth differs from its intent."""
    ordered = sorted(results, key=lambda result: (not result.truth.is_faulty, result.kind))
    lines = [TABLE_HEADER, *map(format_row, ordered), ""]
    for label, is_faulty in (("Faulty", True), ("Healthy", False)):
        states = count_verdicts(results, is_faulty=is_faulty)
        counts = ", ".join(f"{states[state]} {state}" for state in ("verified", "failed", "inconclusive", "pending"))
        lines.append(f"{label} releases: {states.total()} ({counts})")
    for result in ordered:
        if result.truth.is_faulty != result.is_meant_to_be_faulty:
            lines.append(f"The truth of {result.kind} differs from its intent. It is counted by its truth.")
    return "\n".join(lines)


def count_verdicts(results: Sequence[Result], *, is_faulty: bool) -> Counter[str]:
    return Counter(result.candidate.verdict.state for result in results if result.truth.is_faulty == is_faulty)


def list_missed_targets(results: Sequence[Result]) -> list[str]:
    """Return a message for each reason why the run does not pass."""
    messages = []
    for result in results:
        baseline, candidate = result.baseline.verdict, result.candidate.verdict
        if baseline.state != ("verified" if result.has_paths else "inconclusive"):
            messages.append(f"{result.kind}: the baseline is {baseline.state}. {baseline.reason}")
        is_excused = result.may_be_inconclusive and candidate.state == "inconclusive"
        is_excused |= result.may_be_missed and candidate.state == "verified"
        if candidate.state != ("failed" if result.truth.is_faulty else "verified") and not is_excused:
            messages.append(f"{result.kind}: the candidate is {candidate.state}. {candidate.reason}")
    return messages


def write_results(results: Sequence[Result], path: Path) -> None:
    rows = [{**asdict(result), "is_faulty": result.truth.is_faulty} for result in results]
    path.write_text(json.dumps(rows, indent=2, ensure_ascii=False))
