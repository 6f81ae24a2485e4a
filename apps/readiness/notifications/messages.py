"""The text of readiness notifications."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings
from django.urls import reverse

from apps.deployments.models import Environment
from apps.notifications.outbox import fit_subject
from apps.readiness.fixes import Fix
from apps.readiness.links import get_readiness_url
from apps.readiness.ranking import rank_problem
from apps.readiness.results import CheckName, ReadinessState
from rollback_portal.text import join_names

MAX_LISTED_ENVIRONMENTS = 5
MAX_LISTED_CHANGES = 10
HEADLINES = {
    ReadinessState.NOT_READY: "{environments} cannot be rolled back",
    ReadinessState.AT_RISK: "A rollback of {environments} is at risk",
    ReadinessState.UNKNOWN: "Rollback readiness is unknown for {environments}",
    ReadinessState.READY: "A rollback readiness problem is resolved for {environments}",
}
SUBJECTS = {
    ReadinessState.NOT_READY: "{} cannot be rolled back ({})",
    ReadinessState.AT_RISK: "{} rollback at risk ({})",
    ReadinessState.UNKNOWN: "{} readiness unknown ({})",
    ReadinessState.READY: "{} rollback problem resolved ({})",
}
PROBLEM_LABELS = {name.value: name.label.lower() for name in CheckName} | {CheckName.DRILL.value: "no recent drill"}


@dataclass(frozen=True)
class Change:
    """A cause's new state, in the environments that one recipient may see."""

    state: ReadinessState
    check_name: str
    message: str
    environments: Sequence[Environment]
    fix: Fix | None = None
    has_other_problems: bool = False
    unsafe_version: str = ""  # the new release that caused it
    cause: str = ""


@dataclass(frozen=True)
class Message:
    """One notification. `path` is the page that it links to."""

    subject: str
    body: str
    path: str


def build_message(changes: Sequence[Change], *, is_summary: bool) -> Message:
    changes = sorted(changes, key=lambda change: rank_problem(change.state, change.check_name, change.cause))
    paragraphs = [_describe(change) for change in changes[:MAX_LISTED_CHANGES]]
    if len(changes) > MAX_LISTED_CHANGES:
        paragraphs.append(f"Showing {MAX_LISTED_CHANGES} of {len(changes)} changes.")
    if is_summary:
        paragraphs.insert(0, "Daily summary of rollback readiness.")
    environments = {environment for change in changes for environment in change.environments}
    if len(environments) == 1:
        path = get_readiness_url(environments.pop())
    else:
        path = reverse("incidents:home")
    return Message(_build_subject(changes, is_summary=is_summary), "\n\n".join(paragraphs), path)


def _build_subject(changes: Sequence[Change], *, is_summary: bool) -> str:
    """Name the environments and the problem of the first change."""
    change = changes[0]
    template = SUBJECTS[change.state]
    problem = PROBLEM_LABELS.get(change.check_name, "readiness")
    if change.unsafe_version:
        template, problem = "{}: release {} made its rollback unsafe", change.unsafe_version
    prefix = "Daily summary: " if is_summary else ""
    suffix = ", and more" if len(changes) > 1 else ""
    return fit_subject(prefix + template + suffix, _format_environments(change), problem)


def _format_environments(change: Change) -> str:
    names = sorted(str(environment) for environment in change.environments)
    if len(names) > MAX_LISTED_ENVIRONMENTS:
        listed_names = names[: MAX_LISTED_ENVIRONMENTS - 1]
        names = [*listed_names, f"{len(names) - len(listed_names)} other environments"]
    return join_names(names, "and")


def _describe(change: Change) -> str:
    lines = [f"{HEADLINES[change.state].format(environments=_format_environments(change))}."]
    if change.state == ReadinessState.READY:
        lines.append(f"No longer reported: {change.message}")
    else:
        lines.append(change.message)
    if change.fix:
        lines.append(f"{change.fix.instruction} {settings.BASE_URL}{change.fix.url}")
    if change.has_other_problems:
        lines.append("Other checks still do not pass.")
    return "\n".join(lines)
