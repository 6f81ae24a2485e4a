"""Metric definitions: what each one measures, and its default target."""

from __future__ import annotations

from dataclasses import dataclass

from rollback_portal.sdk.durations import format_duration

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
        """Format a percentage, or a duration in minutes, for display."""
        if value is None:
            return "–"
        if not self.is_duration:
            return f"{value:g}%"
        seconds = value * 60
        if 0 < seconds < 1:
            return "under 1s"
        if value >= ROUND_TO_MINUTES_FROM:
            seconds = round(value) * 60
        return format_duration(seconds)


TIME_TO_DETECTION = Metric(
    name="notice",
    title="Time to declare",
    description="Time from the start of the incident until it was declared. Excludes incidents with no start time.",
    target_field="detect_minutes",
    default_target=5,
)
TIME_TO_DECISION = Metric(
    name="decide",
    title="Time to decide",
    description="Time from declaring the incident until its first rollback was approved.",
    target_field="decide_minutes",
    default_target=2,
)
TIME_TO_ROLLBACK = Metric(
    name="recover",
    title="Rollback duration",
    description="Time from rollback approval to completion. Only successful rollbacks are counted.",
    target_field="recover_minutes",
    default_target=5,
)
TOTAL_DURATION = Metric(
    name="close",
    title="Time to close",
    description="Time from the start of the incident until it was resolved.",
    target_field="close_minutes",
    default_target=15,
)
SUCCESS_RATE = Metric(
    name="success",
    title="Rollback success rate",
    description="Percentage of finished rollbacks that succeeded and passed their follow-up checks. "
    "Excludes rollbacks cancelled before any request was sent.",
    target_field="success_percent",
    default_target=95,
    unit="%",
    higher_is_better=True,
    match_label="succeeded",
)
FALSE_ALARM_RATE = Metric(
    name="false",
    title="False positive rate",
    description="Percentage of reviewed automatic alerts that were false positives.",
    target_field="false_percent",
    default_target=5,
    unit="%",
    match_label="were false positives",
)
LOSS_RATE = Metric(
    name="loss",
    title="Rollbacks with data loss",
    description="Percentage of finished rollbacks in which a step with data loss ran or may have run. "
    "Excludes rollbacks cancelled before any request was sent.",
    target_field="loss_percent",
    default_target=0,
    unit="%",
    match_label="involved data loss",
)
AFFECTED_USERS = Metric(
    name="affected",
    title="Affected users",
    description="Reported percentage of users affected per incident. Excludes incidents with no reported value.",
    target_field="affected_percent",
    default_target=10,
    unit="%",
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
