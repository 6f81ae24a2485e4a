"""Says in one sentence which trigger fired or which failure was measured. It names no cause. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from apps.health.signals import Signal
from apps.health.status import Health
from apps.health.warning_kinds import WarningKind
from apps.rollbacks.diagnosis.codes import ProblemKind
from apps.rollbacks.diagnosis.stored_decision import StoredDecision

MAX_SIGNALS = 3
NO_FAILURE_TEXT = "No monitored signal is failing."
NO_DATA_TEXT = "No recent health data is available."

# Returns the synthetic checks' error rates before the release, by path. It may query, so it is called only if needed.
BaselineLoader = Callable[[], Mapping[str, float]]


@dataclass(frozen=True)
class FailureSummary:
    """`details` are the other failures and warnings, which neither the headline nor a signal states."""

    headline: str
    details: tuple[str, ...] = ()
    signals: tuple[Signal, ...] = ()


def summarize_failure(
    health: Health, decision: StoredDecision | None, failed_version: str, load_baseline: BaselineLoader
) -> FailureSummary:
    """`failed_version` is that of the live release, if it has failed verification."""
    signals = list_signals(health, load_baseline)
    labels = {signal.label for signal in signals}
    failures = health.reported_failures
    warnings = [
        warning.text
        for warning in health.warnings
        if not (failed_version and warning.kind is WarningKind.VERIFICATION_FAILED)
    ]
    # A deployment in progress explains its own downtime, so its warning leads.
    texts = [row.summary or row.text for row in failures] if health.is_failing else []
    measured = next(iter([*texts, *warnings]), NO_FAILURE_TEXT if health.fresh else NO_DATA_TEXT)
    if failed_version:
        headline = f"{failed_version} failed verification"
    elif decision and decision.problem == ProblemKind.MET_TRIGGER:
        headline = f"The trigger “{decision.title.rstrip('.')}” fired" if signals else decision.details
    else:
        headline = measured
    unlisted = [row.summary or row.text for row in failures if not any(item.label in labels for item in row.signals)]
    details = [_to_sentence(text) for text in dict.fromkeys([*unlisted, *warnings]) if text not in headline]
    return FailureSummary(_to_sentence(headline), tuple(details), signals)


def list_signals(health: Health, load_baseline: BaselineLoader) -> tuple[Signal, ...]:
    """Return the failing signals, starting with the main one of each failure."""
    failures = health.reported_failures
    main = [signal for row in failures for signal in row.signals[:1]]
    others = [signal for row in failures for signal in row.signals[1:]]
    signals = [*main, *others][:MAX_SIGNALS]
    baseline = load_baseline() if any(signal.checked_path is not None for signal in signals) else {}
    return tuple(
        signal if signal.checked_path is None else replace(signal, baseline=baseline.get(signal.checked_path))
        for signal in signals
    )


def _to_sentence(text: str) -> str:
    return f"{text.rstrip('.')}."
