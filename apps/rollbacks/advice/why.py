"""The Why of a decision panel, from stored measurements. It is internal information."""

from __future__ import annotations

from collections.abc import Iterable

from apps.health import signals as health_signals
from apps.rollbacks.diagnosis import Diagnosis, ProblemKind
from apps.web.decision_panel import Signal, Why


def build_why(diagnosis: Diagnosis, explanation: str = "") -> Why:
    """State the trigger that fired or the failure that is measured, followed by `explanation`."""
    summary = diagnosis.failure_summary
    # An explanation can quote a finding, such as an expired certificate.
    details = [text for text in summary.details if text not in explanation]
    detail = " ".join([*details, explanation.removeprefix(summary.headline)]).strip()
    signals = format_signals(summary.signals)
    return Why(headline=summary.headline, detail=detail, signals=signals, signals_key=str(diagnosis.environment.pk))


def has_evidence(diagnosis: Diagnosis) -> bool:
    """Return whether `build_why` has a failure to state, rather than that nothing fails or nothing is known."""
    if diagnosis.failed_version:
        return True
    decision = diagnosis.decision
    # Reading the health takes five queries on a page that refreshes, so it is read only once a problem is stored.
    return decision is not None and (decision.problem == ProblemKind.MET_TRIGGER or diagnosis.health.has_fault)


def format_signals(signals: Iterable[health_signals.Signal]) -> tuple[Signal, ...]:
    return tuple(
        Signal(row.label, "" if row.baseline is None else row.unit.format(row.baseline), row.unit.format(row.value))
        for row in signals
    )
