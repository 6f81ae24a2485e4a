"""Queues notifications for confirmed changes, once per cause and recipient. Simultaneous changes share a message.

`not_ready` and a release that made its own rollback unsafe are sent at once, and so is their resolution. Other changes
wait for the daily summary, which compares the present state with what each recipient was last told.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime, time, timedelta
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Coalesce, Now

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.accounts.permissions import get_scope
from apps.core.clock import database_now
from apps.core.ids import new_id
from apps.core.locks import advisory_lock
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.providers.models import Connection
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.models import NotifiedCause, Problem
from apps.readiness.notifications.causes import find_unsafe_version, is_part_of_failure, was_superseded
from apps.readiness.notifications.messages import Change, build_message
from apps.readiness.notifications.recipients import Audience, Recipient
from apps.readiness.results import ReadinessState

MIN_NOTIFICATION_INTERVAL = timedelta(minutes=2)  # per organisation
SUMMARY_TIME = time(9)  # in the organisation's time zone
FLAPPING_WINDOW = timedelta(days=1)  # a cause that returns this soon has its next resolution in the summary


def get_due_problems() -> QuerySet[Problem]:
    """Return the problems that need a notification, except in organisations that were notified very recently."""
    recent = NotifiedCause.objects.filter(
        organisation_id=OuterRef("organisation_id"), notified_at__gt=Now() - MIN_NOTIFICATION_INTERVAL
    )
    return Problem.objects.filter(~Exists(recent), needs_notification=True)


def get_problems_to_summarise() -> QuerySet[Problem]:
    return Problem.objects.filter(summary_due_at__lte=Now())


def get_resolutions_to_summarise() -> QuerySet[NotifiedCause]:
    return NotifiedCause.objects.filter(summary_due_at__lte=Now())


DUE_QUERIES = (get_due_problems, get_problems_to_summarise, get_resolutions_to_summarise)


@periodic_task("notify of readiness changes", interval_seconds=10, due=DUE_QUERIES, max_skip_seconds=None)
def notify_of_changes() -> None:
    """Queue the immediate notifications and the daily summaries that are due."""
    process_each(_list_due_organisations(), _notify_organisation)


def _list_due_organisations() -> set[UUID]:
    return {pk for get_due in DUE_QUERIES for pk in get_due().values_list("organisation_id", flat=True)}


@transaction.atomic
def _notify_organisation(organisation_id: UUID) -> None:
    advisory_lock(f"readiness notifications:{organisation_id}")  # a summary of resolutions has no problem to lock
    dispatcher = OrganisationDispatcher(organisation_id)
    dispatcher.send_urgent_changes()
    dispatcher.send_summary_if_due()


class OrganisationDispatcher:
    """Compares an organisation's problems with its `NotifiedCause` rows, and queues the difference."""

    def __init__(self, organisation_id: UUID) -> None:
        self.audience = Audience(organisation_id)
        self.problem_rows = Problem.objects.filter(organisation_id=organisation_id)
        self.notified_causes = NotifiedCause.objects.filter(organisation_id=organisation_id)
        # `track_problems` takes these locks in the same order.
        locked = self.problem_rows.order_by("pk").select_for_update(of=("self",))
        self.problems = list(locked.select_related("environment__service", "environment__live"))
        zone = get_organisation_time_zone(Organisation.objects.get(pk=organisation_id))
        self.now = database_now().astimezone(zone)
        self.next_summary_at = datetime.combine(self.now.date(), SUMMARY_TIME, zone)
        if self.next_summary_at <= self.now:
            self.next_summary_at += timedelta(days=1)

    def send_urgent_changes(self) -> None:
        """Send what cannot wait, and schedule the summary for the other changes."""
        self.notified_causes.filter(state=ReadinessState.READY, notified_at__lt=self.now - FLAPPING_WINDOW).delete()
        changed = [problem for problem in self.problems if problem.needs_notification or not _is_open(problem)]
        causes = {problem.cause for problem in changed}
        self._send(causes, changed, deduplication_key=f"readiness:{new_id()}", is_summary=False)
        handled = self.problem_rows.filter(pk__in=[problem.pk for problem in changed])
        handled.update(needs_notification=False, summary_due_at=Coalesce("summary_due_at", self.next_summary_at))
        handled.filter(pk__in=[problem.pk for problem in changed if not _is_open(problem)]).delete()

    def send_summary_if_due(self) -> None:
        waiting_problems = self.problem_rows.exclude(summary_due_at=None)
        waiting_resolutions = self.notified_causes.exclude(summary_due_at=None)
        queues = (waiting_problems, waiting_resolutions)
        if not any(queue.filter(summary_due_at__lte=self.now).exists() for queue in queues):
            return
        deduplication_key = f"readiness-summary:{self.now.date()}"
        # After an outage, yesterday's summary may have been sent today.
        notifications = Notification.objects.filter(organisation=self.audience.organisation_id)
        if not notifications.filter(deduplication_key__startswith=deduplication_key).exists():
            # A problem that the last check did not find keeps waiting, until it is confirmed as over or returns.
            present = waiting_problems.exclude(state=ReadinessState.READY)
            causes = {*present.values_list("cause", flat=True), *waiting_resolutions.values_list("cause", flat=True)}
            self._send(causes, list(present), deduplication_key=deduplication_key, is_summary=True)
            present.update(summary_due_at=None)
            waiting_resolutions.update(summary_due_at=None)
        for queue in queues:
            queue.update(summary_due_at=self.next_summary_at)

    def _send(
        self, causes: Iterable[str], changed: Sequence[Problem], *, deduplication_key: str, is_summary: bool
    ) -> None:
        """Record what is new about the causes, and send each recipient one message."""
        changes: dict[Recipient, list[Change]] = defaultdict(list)
        for cause in sorted(causes):
            open_problems = [problem for problem in self.problems if problem.cause == cause and _is_open(problem)]
            for recipient, problems in self.audience.group_by_recipient(open_problems).items():
                change = self._record_failure(recipient, problems, changed, is_summary=is_summary)
                if change and not self.audience.gets_outage_message(recipient, cause):
                    changes[recipient].append(change)
            for notified in self._record_resolutions(cause, open_problems, is_summary=is_summary):
                past_recipient = self.audience.find_recipient(notified.recipient_id)
                if past_recipient and (change := _build_resolution(notified, past_recipient, self.audience)):
                    changes[past_recipient].append(change)
        for recipient, recipient_changes in changes.items():
            _enqueue(recipient, recipient_changes, deduplication_key=deduplication_key, is_summary=is_summary)

    def _record_failure(
        self, recipient: Recipient, problems: Sequence[Problem], changed: Sequence[Problem], *, is_summary: bool
    ) -> Change | None:
        """Record that the recipient is notified of one cause, and return what to tell them, if anything.

        There is one problem per environment. Its `state` is the latest result, and `confirmed_state` the debounced one.
        """
        confirmed = [problem for problem in problems if problem.confirmed_state != ReadinessState.READY]
        if not any(problem in changed for problem in confirmed):
            return None
        worst = min(confirmed, key=lambda problem: ReadinessState.values.index(problem.confirmed_state))
        state = ReadinessState(worst.confirmed_state)
        unsafe_version = find_unsafe_version(worst)
        is_serious = state == ReadinessState.NOT_READY or bool(unsafe_version)
        is_urgent = is_serious and not all(map(is_part_of_failure, confirmed))

        lookup = {"organisation_id": recipient.organisation_id, "recipient_id": recipient.pk, "cause": worst.cause}
        notified = NotifiedCause.objects.filter(**lookup).first() or NotifiedCause(**lookup)
        affected_ids = [problem.environment_id for problem in problems]
        has_returned = notified.state == ReadinessState.READY
        is_known = bool(notified.state) and not has_returned
        if is_known:
            affected_ids = list({*notified.environment_ids, *affected_ids})
        if is_known and state in (notified.state, ReadinessState.UNKNOWN):  # adds nothing to what they were told
            self.notified_causes.filter(pk=notified.pk).update(environment_ids=affected_ids)
            return None
        if not is_urgent and not is_summary:
            return None
        notified.environment_ids = affected_ids
        notified.state = state
        notified.message = worst.message
        notified.check_name = worst.check_name
        notified.notified_at = self.now
        notified.resolves_in_summary = has_returned or not is_urgent
        notified.save()

        # The cause is confirmed in one environment, so also list those where the same state is not confirmed yet.
        affected = [problem.environment for problem in problems if state in (problem.state, problem.confirmed_state)]
        fix = Fix(worst.fix_instruction, worst.fix_url, FixAction.VIEW_DETAILS) if worst.fix_instruction else None
        return Change(
            state, worst.check_name, worst.message, affected, fix, unsafe_version=unsafe_version, cause=worst.cause
        )

    def _record_resolutions(self, cause: str, problems: Sequence[Problem], *, is_summary: bool) -> list[NotifiedCause]:
        """Mark the cause as resolved for recipients whose environments have none of its open `problems`."""
        unresolved = self.notified_causes.filter(cause=cause).exclude(state=ReadinessState.READY)
        resolved = unresolved.exclude(environment_ids__overlap=[problem.environment_id for problem in problems])
        if not is_summary:
            resolved.filter(resolves_in_summary=True, summary_due_at=None).update(summary_due_at=self.next_summary_at)
            resolved = resolved.filter(resolves_in_summary=False)
        resolved_causes = list(resolved)
        resolved.update(state=ReadinessState.READY, notified_at=self.now)
        return resolved_causes


def _is_open(problem: Problem) -> bool:
    return not (problem.is_over or problem.environment.archived_at)


def _build_resolution(notified: NotifiedCause, recipient: Recipient, audience: Audience) -> Change | None:
    """Return the change that announces a resolved cause, or None if it was repaired nowhere that they can see."""
    active = Environment.objects.active().filter(pk__in=notified.environment_ids).select_related("service")
    visible = [environment for environment in active if audience.may_see(recipient, environment)]
    environments = [environment for environment in visible if not was_superseded(notified, environment)]
    if not environments:
        return None
    has_others = Problem.objects.filter(environment__in=environments).exclude(state=ReadinessState.READY).exists()
    return Change(
        ReadinessState.READY, notified.check_name, notified.message, environments, has_other_problems=has_others
    )


def _enqueue(recipient: Recipient, changes: Sequence[Change], *, deduplication_key: str, is_summary: bool) -> None:
    """Queue a message about the changes for a connection's channel or for a person."""
    message = build_message(changes, is_summary=is_summary)
    scopes = [get_scope(environment) for change in changes for environment in change.environments]
    if isinstance(recipient, Connection):
        enqueue(
            recipient,
            f"{message.body}\n{settings.BASE_URL}{message.path}",
            deduplication_key=deduplication_key,
            scopes=scopes,
        )
        return
    channels = RecipientChannels([recipient], subject=None, organisation_id=recipient.organisation_id)
    notify_people(
        channels,
        message.body,
        deduplication_key=deduplication_key,
        scopes=scopes,
        subject=message.subject,
        link_url=message.path,
    )
