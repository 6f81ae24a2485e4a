"""Immutable values for the advisory parts of a playbook. None of them is executed as a step."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.definition.vocabulary import (
    Audience,
    DataLoss,
    Recommendation,
    RollbackScope,
    Symptom,
    TriggerLevel,
)


@dataclass(frozen=True)
class Link:
    """Related reading: another playbook by slug, a URL, or only a title."""

    title: str
    url: str = ""
    playbook: str = ""


@dataclass(frozen=True)
class Contact:
    """Who to contact, and for what. `role` is one of the organisation's roles; a vendor has none."""

    name: str
    role: str = ""
    reason: str = ""
    phone: str = ""
    email: str = ""
    url: str = ""


@dataclass(frozen=True)
class Recovery:
    """A playbook's cost and effect, for comparing it with others."""

    expected_minutes: int | None = None
    downtime_minutes: int | None = None
    scope: RollbackScope = RollbackScope.APPLICATION
    data_loss: DataLoss = DataLoss.NEVER
    impact: str = ""
    best_for: str = ""


@dataclass(frozen=True)
class DecisionRule:
    """One row of the organisation's decision matrix: an issue, its conditions, and the recommended action.

    Empty `symptoms` match any symptom. The `above` bounds are exclusive and the `up_to` bounds inclusive. `line` is the
    source line, and is not part of the content.
    """

    issue: str
    symptoms: tuple[Symptom, ...] = ()
    affected_users_above_percent: float | int | None = None
    affected_users_up_to_percent: float | int | None = None
    error_rate_above_percent: float | int | None = None
    error_rate_up_to_percent: float | int | None = None
    time_to_fix_above_minutes: int | None = None
    no_workaround: bool = False
    severity: str = ""
    recommendation: Recommendation = Recommendation.THIS
    respond_minutes: int | None = None
    line: int | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Trigger:
    """When to consider this playbook: either descriptive text, or a signal with a threshold.

    `above` is an absolute threshold. The breach must last `for_minutes`, or is counted over `within_minutes`. `use` is
    the `<connection role>.<check>` that provides the value, called with `parameters`. A pass/fail check is in breach
    while it fails.
    """

    text: str = ""
    signal: str = ""
    above: float | int | None = None
    above_baseline_percent: float | int | None = None
    for_minutes: int | None = None
    within_minutes: int | None = None
    level: TriggerLevel | None = None
    use: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict, hash=False)


@dataclass(frozen=True)
class Targets:
    """Target times in minutes for detection, decision, rollback and resolution."""

    detect_minutes: int | None = None
    decide_minutes: int | None = None
    recover_minutes: int | None = None
    close_minutes: int | None = None


@dataclass(frozen=True)
class ChecklistItem:
    """One checklist item. Due times are counted from when its checklist opens.

    The item is checked off, or omitted from a later checklist, once the step named in `verified_by` succeeds.
    """

    id: str
    text: str
    role: str = ""
    due_minutes: int | None = None
    due_business_days: int | None = None
    verified_by: str = ""


@dataclass(frozen=True)
class Checklist:
    """Items to check off `before`, `during` or `after` the run."""

    title: str
    when: str = "after"
    items: tuple[ChecklistItem, ...] = ()


@dataclass(frozen=True)
class Message:
    """A message template whose placeholders are filled in when it is sent."""

    name: str
    audience: Audience
    text: str
    channel: str = ""
    subject: str = ""


@dataclass(frozen=True)
class Applicability:
    """The organisations and services that a playbook is written for. Empty means all.

    A built-in playbook is published only where it applies.
    """

    organisations: tuple[str, ...] = ()
    services: tuple[str, ...] = ()

    def includes_service(self, known_slugs: frozenset[str]) -> bool:
        """Return True if the service is listed under its current or a former slug, or if no services are listed."""
        return not self.services or not known_slugs.isdisjoint(self.services)


UNRESTRICTED = Applicability()
