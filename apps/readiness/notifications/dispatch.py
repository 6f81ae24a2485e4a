"""Queues notifications for confirmed changes, once per cause and recipient. Simultaneous changes share a message."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.accounts.scopes import get_scope
from apps.core.clock import database_now
from apps.core.ids import new_id
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.notifications.outbox import enqueue
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.providers.models import Connection
from apps.readiness.notifications.messages import Change, build_message
from apps.readiness.notifications.models import NotifiedCause, Problem
from apps.readiness.notifications.recipients import Audience, Recipient
from apps.readiness.results import Fix, ReadinessState

MIN_NOTIFICATION_INTERVAL = timedelta(minutes=2)  # per organisation


@dataclass(frozen=True)
class RecipientChange:
    """A change that one recipient must be notified of."""

    recipient: Recipient
    change: Change


def get_due_problems() -> QuerySet[Problem]:
    """Return the problems that need a notification, except in organisations that were notified very recently."""
    recent = NotifiedCause.objects.filter(
        organisation_id=OuterRef("organisation_id"), notified_at__gt=Now() - MIN_NOTIFICATION_INTERVAL
    )
    return Problem.objects.filter(~Exists(recent), needs_notification=True)


def get_archived_problems() -> QuerySet[Problem]:
    """Return the problems that no evaluation will resolve, because their environment is archived."""
    return Problem.objects.exclude(environment__archived_at=None)


@periodic_task(
    "notify of readiness changes",
    interval_seconds=10,
    due=[get_due_problems, get_archived_problems],
    max_skip_seconds=None,
)
def notify_of_changes() -> int:
    """Queue the notifications that are due, and return the number of problems handled."""
    organisation_ids = set(get_due_problems().values_list("organisation_id", flat=True))
    organisation_ids.update(get_archived_problems().values_list("organisation_id", flat=True))
    return sum(process_each(organisation_ids, _notify_organisation))


@transaction.atomic
def _notify_organisation(organisation_id: UUID) -> int:
    """Send each recipient one message about the organisation's due problems, and return how many were due.

    The row locks serialize concurrent workers. `track_problems` takes them in the same order.
    """
    queryset = Problem.objects.filter(organisation_id=organisation_id).select_related("environment__service")
    problems = list(queryset.order_by("pk").select_for_update(of=("self",)))
    # No check will resolve the problems of an archived environment, so they are closed here.
    due_problems = [problem for problem in problems if problem.needs_notification or problem.environment.archived_at]
    if not due_problems:
        return 0

    # `NotifiedCause` is what each recipient was last told. Once that is "resolved", the row is no longer needed.
    NotifiedCause.objects.filter(organisation_id=organisation_id, state=ReadinessState.READY).delete()
    due_causes = dict.fromkeys(problem.cause for problem in due_problems)
    changes_by_recipient = _record_changes(due_causes, problems, Audience(organisation_id))
    for recipient, changes in changes_by_recipient.items():
        _enqueue(recipient, changes)

    handled = Problem.objects.filter(pk__in=[problem.pk for problem in due_problems])
    handled.update(needs_notification=False)
    closed_ids = [problem.pk for problem in due_problems if not _is_open(problem)]
    handled.filter(pk__in=closed_ids).delete()
    return len(due_problems)


def _record_changes(
    causes: Iterable[str], problems: Sequence[Problem], audience: Audience
) -> dict[Recipient, list[Change]]:
    """Record the new failures and resolutions of these causes, and return them by recipient."""
    open_problems_by_cause: dict[str, list[Problem]] = defaultdict(list)
    for problem in filter(_is_open, problems):
        open_problems_by_cause[problem.cause].append(problem)

    changes: dict[Recipient, list[Change]] = defaultdict(list)
    for cause in causes:
        failures = _record_failures(cause, open_problems_by_cause[cause], audience)
        resolutions = _record_resolutions(cause, open_problems_by_cause[cause], audience)
        for entry in failures + resolutions:
            changes[entry.recipient].append(entry.change)
    return changes


def _is_open(problem: Problem) -> bool:
    return not (problem.is_over or problem.environment.archived_at)


def _record_failures(cause: str, problems: Sequence[Problem], audience: Audience) -> list[RecipientChange]:
    """Return the notifications that are due about one cause's open problems, and record them as sent."""
    problems_by_recipient: dict[Recipient, list[Problem]] = defaultdict(list)
    for problem in problems:
        for recipient in audience.list_recipients(problem):
            problems_by_recipient[recipient].append(problem)

    entries = []
    for recipient, recipient_problems in problems_by_recipient.items():
        change = _record_failure(cause, recipient, recipient_problems)
        if change is None:
            continue
        if audience.gets_outage_message(recipient, cause):
            continue  # the cause is a runner outage, which is reported to this recipient separately
        entries.append(RecipientChange(recipient, change))
    return entries


def _record_failure(cause: str, recipient: Recipient, problems: Sequence[Problem]) -> Change | None:
    """Record that the recipient is notified of the cause. Return what to tell them, or None if nothing is new.

    There is one problem per environment. Its `state` is the latest result, and `confirmed_state` is the debounced one.
    """
    confirmed = [problem for problem in problems if problem.confirmed_state != ReadinessState.READY]
    if not any(problem.needs_notification for problem in confirmed):
        return None
    states_worst_first = ReadinessState.values
    worst = min(confirmed, key=lambda problem: states_worst_first.index(problem.confirmed_state))
    state = ReadinessState(worst.confirmed_state)

    is_news = _update_notified_cause(cause, recipient, problems, state, worst.message)
    if not is_news:
        return None

    # The cause is confirmed in one environment, so also list those where the same state is not confirmed yet.
    environments = [problem.environment for problem in problems if state in (problem.state, problem.confirmed_state)]
    fix = Fix(worst.fix_instruction, worst.fix_url) if worst.fix_instruction else None
    return Change(state, worst.message, environments, fix)


def _update_notified_cause(
    cause: str, recipient: Recipient, problems: Sequence[Problem], state: ReadinessState, message: str
) -> bool:
    """Update the record of what the recipient knows about this cause. Return True if they need a new notification."""
    lookup = {"organisation_id": recipient.organisation_id, "recipient_id": recipient.pk, "cause": cause}
    last_notification = NotifiedCause.objects.filter(**lookup).first()
    if last_notification is None:
        last_notification = NotifiedCause(**lookup, environment_ids=[])
    affected_ids = [problem.environment_id for problem in problems]
    last_notification.environment_ids = list({*last_notification.environment_ids, *affected_ids})
    was_notified = bool(last_notification.state)  # empty in a new record
    is_same_state = state == last_notification.state
    is_inconclusive = state == ReadinessState.UNKNOWN  # adds nothing to what the recipient was told
    if was_notified and (is_same_state or is_inconclusive):
        last_notification.save(update_fields=["environment_ids"])
        return False
    last_notification.state = state
    last_notification.message = message
    last_notification.notified_at = database_now()
    last_notification.save()
    return True


def _record_resolutions(cause: str, problems: Sequence[Problem], audience: Audience) -> list[RecipientChange]:
    """Mark the cause as resolved for recipients whose environments no longer have it, and return what to tell them.

    `problems` are the cause's remaining open problems.
    """
    still_affected_ids = [problem.environment_id for problem in problems]
    # One row per recipient, with the environments that they were told about.
    last_notifications = NotifiedCause.objects.filter(organisation_id=audience.organisation_id, cause=cause)
    fully_resolved = last_notifications.exclude(environment_ids__overlap=still_affected_ids)
    entries = []
    for last_notification in fully_resolved:
        last_notification.state = ReadinessState.READY
        last_notification.notified_at = database_now()
        last_notification.save(update_fields=["state", "notified_at"])
        recipient = audience.find_recipient(last_notification.recipient_id)
        if recipient is None:
            continue
        if change := _build_resolution(last_notification, recipient, audience):
            entries.append(RecipientChange(recipient, change))
    return entries


def _build_resolution(notified: NotifiedCause, recipient: Recipient, audience: Audience) -> Change | None:
    """Return the change that announces a resolved cause, or None if the recipient sees none of its environments."""
    active = Environment.objects.active().filter(pk__in=notified.environment_ids).select_related("service")
    environments = [environment for environment in active if audience.may_see(recipient, environment)]
    if not environments:
        return None
    other_problems = Problem.objects.filter(environment__in=environments).exclude(state=ReadinessState.READY)
    return Change(ReadinessState.READY, notified.message, environments, has_other_problems=other_problems.exists())


def _enqueue(recipient: Recipient, changes: Sequence[Change]) -> None:
    """Queue a message about the changes for a connection's channel or for a person."""
    message = build_message(changes)
    scopes = [get_scope(environment) for change in changes for environment in change.environments]
    reason = f"readiness:{new_id()}"  # the deduplication key; unique, because repeats are already filtered out
    if isinstance(recipient, Connection):
        enqueue(recipient, f"{message.body}\n{settings.BASE_URL}{message.path}", reason=reason, scopes=scopes)
        return
    channels = RecipientChannels([recipient], subject=None, organisation_id=recipient.organisation_id)
    notify_people(channels, message.body, reason=reason, scopes=scopes, subject=message.subject, link_url=message.path)
