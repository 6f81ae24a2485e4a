"""Metric definitions: what each one measures, and its default target."""

from __future__ import annotations

from dataclasses import dataclass

from apps.deployments.targets.suspects import format_span

ROUND_TO_MINUTES_FROM = 10  # minutes; longer durations are shown without seconds


@dataclass(frozen=True)
class Metric:
    """The definition of a metric. `target_field` names its target in playbooks and on the `Targets` model.

    Durations are in minutes and ratios in percent.
    """

    name: str
    title: str
    description: str
    target_field: str
    default_target: float
    unit: str = "min"
    higher_is_better: bool = False
    match_label: str = ""  # describes a ratio's matching cases: "succeeded"

    @property
    def is_ratio(self) -> bool:
        """True if the metric is the share of matching cases; otherwise each case has its own value."""
        return bool(self.match_label)

    @property
    def is_duration(self) -> bool:
        """True if the metric is in minutes rather than percent."""
        return self.unit == "min"

    def meets_target(self, value: float, target: float) -> bool:
        return value >= target if self.higher_is_better else value <= target

    def format_value(self, value: float | None) -> str:
        """Format a value for display."""
        if value is None:
            return "–"
        if not self.is_duration:
            return f"{value:g} %"
        if 0 < value * 60 < 1:
            return "under 1 s"
        return format_span(round(value) * 60 if value >= ROUND_TO_MINUTES_FROM else value * 60)


TIME_TO_DETECTION = Metric(
    "notice",
    "Time to detection",
    "From when it began to fail until the incident was declared. Incidents whose beginning nobody named are left out.",
    "notice_minutes",
    5,
)
TIME_TO_DECISION = Metric(
    "decide",
    "Time to decision",
    "From when the incident was declared until its first rollback was approved.",
    "decide_minutes",
    2,
)
TIME_TO_ROLLBACK = Metric(
    "recover",
    "Time to rollback",
    "From when a rollback was approved until it succeeded. Other runs are not counted.",
    "recover_minutes",
    5,
)
TOTAL_DURATION = Metric(
    "close",
    "Total duration",
    "From when it began to fail until the incident was resolved.",
    "close_minutes",
    15,
)
SUCCESS_RATE = Metric(
    "success",
    "Successful rollbacks",
    "Of all rollbacks that sent something and ended: those that succeeded and passed their follow-up checks.",
    "success_percent",
    95,
    "%",
    higher_is_better=True,
    match_label="succeeded",
)
FALSE_ALARM_RATE = Metric(
    "false",
    "False alarms",
    "Of all alarms that signals raised and somebody judged: those without any trouble behind them.",
    "false_percent",
    5,
    "%",
    match_label="were false",
)

LOSS_RATE = Metric(
    "loss",
    "Rollbacks with losses",
    "Of all rollbacks that sent something and ended: those in which a step that loses data ran, or may have run.",
    "loss_percent",
    0,
    "%",
    match_label="lost something",
)
AFFECTED_USERS = Metric(
    "affected",
    "Affected users",
    "The share of users that somebody named for an incident. Incidents without one are left out.",
    "affected_percent",
    10,
    "%",
)

METRICS = (
    TIME_TO_DETECTION,
    TIME_TO_DECISION,
    TIME_TO_ROLLBACK,
    TOTAL_DURATION,
    SUCCESS_RATE,
    FALSE_ALARM_RATE,
    LOSS_RATE,
    AFFECTED_USERS,
)
METRICS_BY_NAME = {metric.name: metric for metric in METRICS}
