"""Announces in chat that a run has started, and its outcome unless the run's own steps have posted it.

A failure is also sent to the incident commander and the requester on all their channels.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from itertools import takewhile
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.scopes import get_scope
from apps.communications.direct_messages import post_and_mention
from apps.communications.runs.run_messages import format_ended_message, format_started_message
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_rows, process_batch
from apps.deployments.connection_roles import NOTIFICATION_ROLES
from apps.notifications.models import Notification
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import list_run_connections
from apps.rollbacks.groups.models import RollbackGroup
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import RollbackState, StepState

HAS_STARTED = Exists(Step.objects.filter(rollback=OuterRef("pk"), started_at__isnull=False))
MAX_AGE = timedelta(minutes=10)  # older runs are not announced
RELATED_FIELDS = ("approval_request", "incident__commander", "target", "environment__live", "requester")
HANDLED_RUN_IDS: dict[str, set[UUID]] = {}  # per-process cache of recent runs already handled, by phase


def get_recently_started_runs() -> QuerySet[Rollback]:
    """Return the runs whose start may still need announcing."""
    return _get_ungrouped_runs().filter(HAS_STARTED, approved_at__gt=Now() - MAX_AGE)


def get_recently_ended_runs() -> QuerySet[Rollback]:
    """Return the runs whose end may still need announcing."""
    was_interrupted = Q(HAS_STARTED, state=RollbackState.CANCELLED)
    has_ended = Q(state__in=[RollbackState.SUCCEEDED, RollbackState.FAILED]) | was_interrupted
    return _get_ungrouped_runs().filter(has_ended, finished_at__gt=Now() - MAX_AGE)


def _get_ungrouped_runs() -> QuerySet[Rollback]:
    # `group_notifications` announces coordinated rollbacks, and an unattended drill reports its own result.
    return Rollback.objects.filter(group=None, is_unattended_drill=False)


@periodic_task("announce run progress", interval_seconds=2, due=[get_recently_started_runs, get_recently_ended_runs])
def announce_runs() -> int:
    """Announce each recently started or ended run once. Return the number of notifications queued."""
    started_count = _announce_unhandled(get_recently_started_runs(), "started", format_started_message)
    return started_count + _announce_unhandled(get_recently_ended_runs(), "ended", format_ended_message)


def _announce_unhandled(recent_runs: QuerySet[Rollback], phase: str, format_text: Callable[[Rollback], str]) -> int:
    """Announce the runs that this process has not handled yet. Only those are loaded, because run rows are large."""
    run_ids = set(recent_runs.values_list("pk", flat=True))
    handled_ids = HANDLED_RUN_IDS.setdefault(phase, set())
    handled_ids.intersection_update(run_ids)  # forget the runs that are no longer recent
    unhandled_runs = Rollback.objects.filter(pk__in=run_ids - handled_ids)
    runs = load_rows(unhandled_runs.select_related(*RELATED_FIELDS))

    def announce_batch(batch: Sequence[Rollback]) -> list[int]:
        queued_count = _announce(batch, phase, format_text)
        handled_ids.update(run.pk for run in batch)
        return [queued_count]  # `process_batch` expects a list of results

    return sum(process_batch(runs, announce_batch, key=lambda run: f"{phase}:{run.pk}"))


def _announce(runs: Sequence[Rollback], phase: str, format_text: Callable[[Rollback], str]) -> int:
    """Announce that runs have started or ended (`phase`), and return the number of notifications queued.

    Each chat gets the message once. If a run failed, its requester and the incident commander are notified too.
    """
    reason_by_run = {run: f"{phase}:{run.pk}" for run in runs}  # a notification's `reason` is its deduplication key
    existing_notifications = Notification.objects.filter(
        organisation__in={run.organisation_id for run in runs}, reason__in=reason_by_run.values()
    )
    sent_keys = set(existing_notifications.values_list("reason", "connection"))

    queued_count = 0
    for run, reason in reason_by_run.items():
        failure_recipients = list_failure_recipients(run) if phase == "ended" else []
        chats = list_run_connections("chat", run.incident, run.environment_id)
        unnotified_chats = [chat for chat in chats if (reason, chat.pk) not in sent_keys]
        if not unnotified_chats and not failure_recipients:
            continue
        if phase == "ended" and _has_playbook_announced_success(run):
            continue

        text = format_text(run)
        scopes = [get_scope(run)]
        for chat in unnotified_chats:
            queued_count += post_and_mention(
                chat, failure_recipients, text, reason=reason, scopes=scopes, incident=run.incident
            )
        if failure_recipients:  # `notify_people` drops duplicates itself
            channels = RecipientChannels(failure_recipients, run.incident, run.organisation_id)
            run_url = reverse("rollbacks:detail", args=[run.pk])
            queued_count += notify_people(
                channels,
                text,
                subject=text.splitlines()[0],
                link_url=run_url,
                reason=reason,
                scopes=scopes,
                incident=run.incident,
            )
    return queued_count


def list_failure_recipients(run: Rollback | RollbackGroup) -> list[Person]:
    """Return the people to notify directly of a failed run or group, or an empty list for any other state."""
    people = [run.incident.commander, run.requester] if run.state == RollbackState.FAILED else []
    return list(dict.fromkeys(person for person in people if person and person.active))


def _has_playbook_announced_success(run: Rollback) -> bool:
    """Return True if the run succeeded and its playbook posted in chat after the last step that did real work."""
    if run.state != RollbackState.SUCCEEDED:
        return False
    roles_last_first = run.steps.filter(state=StepState.SUCCEEDED).order_by("-position").values_list("role", flat=True)
    # A step's role is the kind of connection that it uses. Walk back from the end while steps only send notifications.
    trailing_notification_roles = takewhile(lambda role: role in NOTIFICATION_ROLES, roles_last_first)
    return "chat" in trailing_notification_roles
