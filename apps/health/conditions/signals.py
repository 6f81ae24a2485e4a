"""The figures and templates of the conditions that releases, dependencies, monitors and people report. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from django.utils.text import capfirst

from apps.health.conditions.figures import Figures
from apps.health.models import Condition, ConditionKind
from apps.health.signals import format_percent
from rollback_portal.text import format_count, join_names, pluralise

MAX_NAMED_SERIES = 3
STORE_PREFIX = "store:"  # of the subject of a dependency that the host reports


@dataclass(frozen=True)
class VerificationFigures(Figures):
    """The live release's failed verdict. Without an `event_id`, it failed when it was live before.

    `error_percents` and `slow` name the paths or connections in which verification found errors or a high latency.
    """

    version: str
    event_id: str = ""
    is_configuration_change: bool = False
    error_percents: Mapping[str, float] = field(default_factory=dict)
    slow: Sequence[str] = ()
    has_broken_assets: bool = False
    failing_pages: Sequence[str] = ()  # learned ones


@dataclass(frozen=True)
class SmokeTestFigures(Figures):
    """A test that the live release fails. Unless it `is_regression`, the test or something else may be at fault."""

    version: str
    name: str = ""
    is_regression: bool = False


@dataclass(frozen=True)
class RolloutFigures(Figures):
    version: str
    reason: str = ""


@dataclass(frozen=True)
class DependencyFigures(Figures):
    """A database or, with the host's description of its `problem`, a data store."""

    name: str
    problem: str = ""
    poll_delay_seconds: float = 0

    @property
    def subject(self) -> str:
        return f"the {'data store' if self.problem else 'database'} “{self.name}”"

    @property
    def state(self) -> str:
        return self.problem or "is unreachable or refuses connections"


@dataclass(frozen=True)
class TriggerFigures(Figures):
    """A met trigger. `period` identifies the release and phase in which it was read."""

    name: str
    period: str
    value: float | None = None
    threshold: float | None = None
    is_warning: bool = False
    counts_reports: bool = False  # it describes the last hour, and not the present
    covers_only_live_release: bool = True  # otherwise the reading includes time before that release served


@dataclass(frozen=True)
class AlertFigures(Figures):
    """The firing alerts of the connection whose ID is the subject. `title` is that of one of them."""

    title: str
    count: int = 1


@dataclass(frozen=True)
class ReportFigures(Figures):
    """An incident that a person reported or, without an `incident_id`, a number of users' reports."""

    incident_id: str = ""
    reference: str = ""
    severity: str = ""
    is_privacy_risk: bool = False
    count: int = 0
    critical_count: int = 0


def _describe_verification(condition: Condition) -> str:
    figures = VerificationFigures.from_condition(condition)
    if not figures.event_id:
        return f"{figures.version} went live again after it had failed verification."
    rates = [f"{format_percent(percent)} errors on {name}" for name, percent in figures.error_percents.items()]
    findings = [*rates, *(f"high latency on {name}" for name in figures.slow)]
    findings += [f"a server error on {name}" for name in figures.failing_pages]
    if figures.has_broken_assets:
        findings.append("assets that did not load")
    details = f", with {join_names(findings, limit=MAX_NAMED_SERIES)}" if findings else ""
    occasion = " after a configuration change" if figures.is_configuration_change else ""
    return f"{figures.version} failed verification{occasion}{details}."


def _describe_smoke_test(condition: Condition) -> str:
    figures = SmokeTestFigures.from_condition(condition)
    name = f" “{figures.name}”" if figures.name else ""
    return f"The smoke test{name} failed on {figures.version}."


def _describe_rollout(condition: Condition) -> str:
    figures = RolloutFigures.from_condition(condition)
    return f"The rollout of {figures.version} stalled. {figures.reason}".strip()


def _describe_dependency(condition: Condition) -> str:
    figures = DependencyFigures.from_condition(condition)
    state = f"is failing. It {figures.state}" if condition.is_open else "was failing"
    return f"{capfirst(figures.subject)} {state}."


def _describe_trigger(condition: Condition) -> str:
    figures = TriggerFigures.from_condition(condition)
    reading = "" if figures.value is None else f", with a reading of {round(figures.value, 2):,g}"
    return f"The trigger “{figures.name}” was met{reading}."


def _describe_alert(condition: Condition) -> str:
    figures = AlertFigures.from_condition(condition)
    others = f" and {figures.count - 1:,} more" if figures.count > 1 else ""
    state = f"{pluralise(figures.count, 'is', 'are')} firing" if condition.is_open else "fired"
    return f"Alert “{figures.title}”{others} {state}."


def _describe_report(condition: Condition) -> str:
    figures = ReportFigures.from_condition(condition)
    if figures.incident_id:
        risk = ", with personal data or compliance at risk" if figures.is_privacy_risk else ""
        status = ", and is still open" if condition.is_open else ""
        return f"{figures.reference} was reported as {figures.severity}{risk}{status}."
    critical = f" ({figures.critical_count:,} critical)" if figures.critical_count else ""
    return f"Users reported {format_count(figures.count, 'problem')}{critical}."


SIGNAL_TEMPLATES: Mapping[str, Callable[[Condition], str]] = {
    ConditionKind.VERIFICATION: _describe_verification,
    ConditionKind.SMOKE_TEST: _describe_smoke_test,
    ConditionKind.ROLLOUT: _describe_rollout,
    ConditionKind.DEPENDENCY: _describe_dependency,
    ConditionKind.TRIGGER: _describe_trigger,
    ConditionKind.ALERT: _describe_alert,
    ConditionKind.USER_REPORT: _describe_report,
}
