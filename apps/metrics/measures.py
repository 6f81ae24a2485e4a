"""The measures: what is counted from which moment to which, and what is usually aimed at."""

from __future__ import annotations

from dataclasses import dataclass

from apps.deployments.targets.suspects import span

ROUNDED = 10  # minutes; from there on nobody cares for seconds


@dataclass(frozen=True)
class Measure:
    """One thing that is measured. `target` is the name under which playbooks and teams say what they aim at.

    Times are in minutes, shares in percent; of a share that should be large, `rising` is true.
    """

    name: str
    title: str
    counted: str
    target: str
    usual: float
    unit: str = "min"
    rising: bool = False
    good: str = ""  # what is true of the good cases of a share: "succeeded"

    @property
    def is_share(self) -> bool:
        """Whether cases are counted that are good, out of all; else each case has a number of its own."""
        return bool(self.good)

    @property
    def is_time(self) -> bool:
        """Whether it is a time and no share."""
        return self.unit == "min"

    def met(self, value: float, target: float) -> bool:
        """Say whether a value reaches a target."""
        return value >= target if self.rising else value <= target

    def said(self, value: float | None) -> str:
        """Return a value of it as people say it."""
        if value is None:
            return "–"
        if not self.is_time:
            return f"{value:g} %"
        if 0 < value * 60 < 1:
            return "under 1 s"
        return span(round(value) * 60 if value >= ROUNDED else value * 60)


NOTICE = Measure(
    "notice", "Time to detection",
    "From when it began to fail until the incident was declared. Incidents whose beginning nobody named are left out.",
    "notice_minutes", 5,
)  # fmt: skip
DECIDE = Measure(
    "decide", "Time to decision",
    "From when the incident was declared until its first rollback was approved.",
    "decide_minutes", 2,
)  # fmt: skip
RECOVER = Measure(
    "recover", "Time to rollback",
    "From when a rollback was approved until it succeeded. Other runs are not counted.",
    "recover_minutes", 5,
)  # fmt: skip
CLOSE = Measure(
    "close", "Total duration",
    "From when it began to fail until the incident was resolved.",
    "close_minutes", 15,
)  # fmt: skip
SUCCESS = Measure(
    "success", "Successful rollbacks",
    "Of all rollbacks that sent something and ended: those that succeeded and passed their follow-up checks.",
    "success_percent", 95, "%", rising=True, good="succeeded",
)  # fmt: skip
FALSE = Measure(
    "false", "False alarms",
    "Of all alarms that signals raised and somebody judged: those without any trouble behind them.",
    "false_percent", 5, "%", good="were false",
)  # fmt: skip

LOSS = Measure(
    "loss", "Rollbacks with losses",
    "Of all rollbacks that sent something and ended: those in which a step that loses data ran, or may have run.",
    "loss_percent", 0, "%", good="lost something",
)  # fmt: skip
AFFECTED = Measure(
    "affected", "Affected users",
    "The share of users that somebody named for an incident. Incidents without one are left out.",
    "affected_percent", 10, "%",
)  # fmt: skip

MEASURES = (NOTICE, DECIDE, RECOVER, CLOSE, SUCCESS, FALSE, LOSS, AFFECTED)
BY_NAME = {measure.name: measure for measure in MEASURES}
