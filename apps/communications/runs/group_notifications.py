"""Announces the start and the end of a coordinated rollback, once for all its members.

A failure is also sent to the incident commander and the requester on all their channels.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.accounts.scopes import get_scope
from apps.accounts.visibility import Visibility, get_internal_visibility
from apps.chat import group_progress
from apps.communications.direct_messages import post_and_mention
from apps.communications.runs.run_notifications import MAX_AGE, list_failure_recipients
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_rows, process_each
from apps.deployments.models import Pin
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import list_run_connections
from apps.rollbacks.groups.models import RollbackGroup
from apps.rollbacks.groups.status import GroupStatus
from apps.rollbacks.states import RollbackState

HANDLED_PHASES: set[tuple[str, UUID]] = set()  # per-process cache; the outbox deduplicates across processes


def get_recent_groups() -> QuerySet[RollbackGroup]:
    """Return the approved groups that are unfinished or ended recently."""
    groups = RollbackGroup.objects.filter(Q(finished_at=None) | Q(finished_at__gt=Now() - MAX_AGE))
    return groups.exclude(approved_at=None)


@periodic_task("announce rollback groups", interval_seconds=2, due=[get_recent_groups])
def announce_groups() -> int:
    """Announce each coordinated rollback that has started or recently ended. Return the number of messages queued."""
    groups = load_rows(get_recent_groups().select_related("joint_approval", "incident__commander", "requester"))
    # HANDLED_PHASES remembers what this process has announced. Drop older groups, so that it does not grow forever.
    recent_ids = {group.pk for group in groups}
    stale_entries = {(phase, group_id) for phase, group_id in HANDLED_PHASES.copy() if group_id not in recent_ids}
    HANDLED_PHASES.difference_update(stale_entries)
    return sum(process_each(groups, _announce_group))


def _announce_group(group: RollbackGroup) -> int:
    """Announce a coordinated rollback's start and end, unless this process already has. Return the number queued."""
    queued_count = 0
    has_started = group.current_stage > 0
    if has_started and ("started", group.pk) not in HANDLED_PHASES:
        queued_count += _announce_start(group)
        HANDLED_PHASES.add(("started", group.pk))
    if group.finished_at and ("ended", group.pk) not in HANDLED_PHASES:
        queued_count += _announce_end(group)
        HANDLED_PHASES.add(("ended", group.pk))
    return queued_count


def _announce_start(group: RollbackGroup) -> int:
    status = group_progress.load_status(group)
    incident = group.incident

    def render(visibility: Visibility) -> str:
        stages = group_progress.describe_stages(status, visibility)
        return "\n".join([f"Started: {group.title}", f"{incident.severity} {incident.title}", *stages])

    return _post(status, render, f"started:{group.pk}")


@transaction.atomic
def _announce_end(group: RollbackGroup) -> int:
    """Announce a coordinated rollback's result in chats and to people. Return the number of messages queued."""
    status = group_progress.load_status(group)
    deduplication_key = f"ended:{group.pk}"
    if group.state == RollbackState.SUCCEEDED:
        subject = f"Completed: {group.title}"
        summary = "All required steps and checks passed in every environment."
    else:
        subject = f"{group.get_state_display()}: {group.title}"
        summary = group.reason

    notes = []
    member_ids = [member.pk for member in status.members]
    if Pin.objects.filter(rollback_id__in=member_ids, lifted_at=None).exists():
        notes.append("Releases are blocked in the rolled-back environments until someone rolls forward.")

    def render(visibility: Visibility) -> str:
        return "\n".join([subject, summary, *group_progress.describe_stages(status, visibility), *notes])

    people = list_failure_recipients(group)
    chat_count = _post(status, render, deduplication_key, people)
    personal_count = notify_people(
        RecipientChannels(people, group.incident, group.organisation_id),
        lambda person: render(get_internal_visibility(person)),
        subject=subject,
        link_url=group.get_absolute_url(),
        reason=deduplication_key,
        scopes=[get_scope(member) for member in status.members],
        incident=group.incident,
    )
    return chat_count + personal_count


def _post(status: GroupStatus, render: Callable[[Visibility], str], reason: str, people: Iterable[Person] = ()) -> int:
    """Post about a coordinated rollback in the chats of its incident and its environments, and message `people`.

    `render` builds the text for what a reader may see, and `reason` is the deduplication key.
    """
    incident = status.group.incident
    url = settings.BASE_URL + status.group.get_absolute_url()
    scopes = [get_scope(member) for member in status.members]

    def render_direct_message(person: Person) -> str:
        return f"{render(get_internal_visibility(person))}\n{url}"

    queued_count = 0
    for chat in list_run_connections("chat", incident, *(scope.environment for scope in scopes)):
        visibility = group_progress.get_channel_visibility(chat, incident)
        text = f"{render(visibility)}\n{url}"
        queued_count += post_and_mention(
            chat, people, text, direct_text=render_direct_message, reason=reason, scopes=scopes, incident=incident
        )
    return queued_count
