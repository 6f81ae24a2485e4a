"""Works out from the outbox who knows of a problem, and who has yet to learn that it ended.

A successful rollback's outcome, an incident's resolution and a failure's end each close it. A person gets only the
first of them, unless a later message has told them that something is wrong again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.locks import advisory_lock
from apps.detection.response import Ending
from apps.health.models import Failure
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import list_key_parts, match_keys
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.states import RollbackState, StageState


def get_outcome_key(rollback_id: UUID) -> str:
    """Return the deduplication key of the message that announces how a run or a group ended."""
    return f"ended:{rollback_id}"


def lock_history(organisation_id: UUID) -> None:
    """Serialise the handlers that close a problem, so that each sees the others' messages."""
    advisory_lock(f"outcome messages:{organisation_id}")


def get_personal_messages(organisation_id: UUID) -> QuerySet[Notification]:
    return Notification.objects.filter(organisation=organisation_id, person__isnull=False).exclude(state="given_up")


def get_sent_outcomes(rollback: Rollback | RollbackGroup) -> QuerySet[Notification]:
    """Return the personal messages that announced the outcome of a run or a group."""
    personal = Notification.objects.filter(organisation=rollback.organisation_id, person__isnull=False)
    return personal.filter(match_keys([get_outcome_key(rollback.pk)]))


def has_worked(run: Rollback) -> bool:
    """Return whether the run succeeded, and nothing shows a remaining fault. An undo restores a faulty release."""
    if run.state != RollbackState.SUCCEEDED or run.purpose.restores_known_fault:
        return False
    if run.stages.filter(state=StageState.FAILED).exists():
        return False
    return run.outcome is None or not run.outcome.has_left_failure


def is_outcome_pending(run: Rollback) -> bool:
    """Return whether a run that has worked so far is about to announce that."""
    rollback = run.group_or_self
    return bool(rollback.finished_at) and has_worked(run) and not get_sent_outcomes(rollback).exists()


def list_with_predecessors(failure: Failure) -> list[Failure]:
    """Return the failure and those that it superseded, latest first. Their end was not announced."""
    earlier = Failure.objects.filter(environment=failure.environment_id, pk__lt=failure.pk).order_by("-pk")
    failures = [failure]
    while (previous := earlier.filter(pk__lt=failures[-1].pk).first()) and previous.ending == Ending.SUPERSEDED:
        failures.append(previous)
    return failures


def match_reports(failures: Iterable[Failure]) -> Q:
    return match_keys([key for failure in failures for key in failure.report_keys])


def list_reassured_ids(messages: QuerySet[Notification], runs: Sequence[Rollback]) -> set[UUID | None]:
    """Return the people whose last word among `messages` is that the problem has ended. `runs` responded to it."""
    failed_ids = {str(run.group_id or run.pk) for run in runs if not has_worked(run)}
    worked_ids = {str(run.group_id or run.pk) for run in runs} - failed_ids
    reassured_ids: set[UUID | None] = set()
    seen_pages = set()
    for message in messages.order_by("created_at").only("kind", "deduplication_key", "person", "page"):
        kind, person_id, page_id = message.kind, message.person_id, message.page_id
        run_id = list_key_parts(message)[0] if kind == NotificationKind.RUN_OUTCOME else None
        is_new_page = page_id is not None and (person_id, page_id) not in seen_pages  # a repeat says nothing new
        seen_pages.add((person_id, page_id))
        if kind in (NotificationKind.INCIDENT_OUTCOME, NotificationKind.FAILURE_END) or run_id in worked_ids:
            reassured_ids.add(person_id)
        elif (
            kind in (NotificationKind.FAILURE_REPORT, NotificationKind.RUN_WARNING)
            or run_id in failed_ids
            or is_new_page
        ):
            reassured_ids.discard(person_id)
    return reassured_ids
