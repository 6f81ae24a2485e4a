"""The release matrix's Health and Next step rows. They leave out what the rest of the service page says."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby

from apps.dashboard.environment_rows import EnvironmentRow
from apps.health.warning_kinds import HealthState
from apps.rollbacks.diagnosis import Advice, Preloaded, ProblemKind, Reason, diagnose

PROBLEMS_WITH_BANNER = (ProblemKind.FAILED_VERIFICATION, ProblemKind.STUCK_ROLLOUT)
ROUTINE_REASONS = (Reason.NOT_PRE_APPROVED, Reason.AWAITING_APPROVAL, Reason.RUN_IN_PROGRESS)


@dataclass(frozen=True)
class Note:
    """One environment's entry in a row. Any field can be empty."""

    text: str = ""
    title: str = ""
    decision_reason: str = ""
    overdue_since: datetime | None = None


@dataclass(frozen=True)
class NoteCell:
    note: Note
    column_count: int


@dataclass(frozen=True)
class NoteRow:
    label: str
    cells: Sequence[NoteCell]


def build_note_rows(environments: Sequence[EnvironmentRow]) -> list[NoteRow]:
    """Return the rows that have something to say."""
    # The banner has a button for the next step only if a single release has failed.
    has_banner_action = sum(bool(environment.failed_verification_url) for environment in environments) == 1
    next_steps = [_describe_next_step(environment, has_banner_action) for environment in environments]
    rows = [
        NoteRow("Health", _merge_adjacent(map(_describe_health, environments))),
        NoteRow("Next step", _merge_adjacent(next_steps)),
    ]
    return [row for row in rows if any(cell.note != Note() for cell in row.cells)]


def _merge_adjacent(notes: Iterable[Note]) -> list[NoteCell]:
    return [NoteCell(note, len(list(group))) for note, group in groupby(notes)]


def _describe_health(environment: EnvironmentRow) -> Note:
    health = environment.health_status
    if health.state == HealthState.HEALTHY:
        return Note(health.summary)
    return Note() if health.has_own_notice else Note(health.reason)


def _describe_next_step(environment: EnvironmentRow, has_banner_action: bool) -> Note:
    decision = environment.decision
    if decision is None:
        return Note(overdue_since=environment.overdue_since)
    diagnosis = diagnose(environment.environment, preloaded=Preloaded(environment.health))
    if has_banner_action and decision.is_about_verdict and decision.reason in ROUTINE_REASONS:
        recommendation = diagnosis.recommendation
        if recommendation and recommendation.advice in (Advice.ROLL_BACK, Advice.FOLLOW_RUN):
            return Note()  # the banner's button says it all
    # An outage's title only says that the environment is unhealthy, as its column heading does.
    is_in_heading = decision.problem == ProblemKind.OUTAGE and environment.health_status.state == HealthState.UNHEALTHY
    title = "" if is_in_heading or decision.problem in PROBLEMS_WITH_BANNER else decision.title
    return Note(diagnosis.next_step, title, decision.reason)
