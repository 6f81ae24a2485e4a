"""The figures behind a measurement, for a table that compares them with the time before a release. No I/O."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from apps.health.samples import CurrentErrors


class Unit(Enum):
    PERCENT = auto()
    MILLISECONDS = auto()

    def format(self, value: float) -> str:
        return format_percent(value) if self is Unit.PERCENT else f"{value:,.0f} ms"


@dataclass(frozen=True)
class Signal:
    """One figure. `baseline` is its value before the release, or None if that is unknown.

    `checked_path` is set for an error rate of the synthetic checks, and is "" for all paths together.
    """

    label: str
    value: float
    unit: Unit = Unit.PERCENT
    baseline: float | None = None
    checked_path: str | None = None


def list_error_signals(errors: CurrentErrors, threshold_percent: float) -> tuple[Signal, ...]:
    """Return the total error rate if it is too high, then each failing path that differs from it, worst first."""
    total = errors.total.percent
    signals = [Signal("Error rate", total, checked_path="")] if total > threshold_percent else []
    by_path = [_build_path_signal(errors, path, threshold_percent) for path in sorted(errors.failing_paths)]
    for signal in sorted(by_path, key=lambda row: -row.value):
        if not signals or (signal.checked_path and round(signal.value) != round(total)):
            signals.append(signal)
    return tuple(signals)


def _build_path_signal(errors: CurrentErrors, path: str, threshold_percent: float) -> Signal:
    """Use the total's window. If the path's failures are older than that, use and name its own."""
    label = f"Errors on {path}" if path else "Error rate"
    sample = errors.paths_in_total_window.get(path)
    if sample is None or sample.percent <= threshold_percent:
        sample = errors.failing_paths[path]
        if sample.minutes != errors.total.minutes:
            label += f" (last {sample.minutes} min)"
    return Signal(label, sample.percent, checked_path=path)


def format_percent(percent: float) -> str:
    """Format an error rate like the `percent` template filter: 33.3%, 25%."""
    return f"{percent:.1f}".removesuffix(".0") + "%"
