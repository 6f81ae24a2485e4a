"""Announces the start and the outcome of a coordinated rollback, once for all its members."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from django.conf import settings

from apps.accounts.models import Person
from apps.accounts.permissions import Visibility, get_internal_visibility, get_scope
from apps.chat import group_progress
from apps.communications.direct_messages import post_and_mention
from apps.communications.runs.message_history import get_outcome_key, get_sent_outcomes
from apps.communications.runs.outcomes import send_outcome
from apps.communications.runs.run_messages import describe_deploy_block, describe_effectiveness
from apps.communications.runs.run_notifications import list_failure_recipients
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import fit_subject
from apps.notifications.scoped_channels import list_run_connections
from apps.rollbacks import events
from apps.rollbacks.models import GroupStatus, RollbackGroup
from apps.rollbacks.outcomes import expect_outcome, get_effects
from apps.rollbacks.states import RollbackState
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("announce coordinated rollback starts", events.GROUP_STAGE_STARTED)
def announce_start(event: Event) -> None:
    group = RollbackGroup.objects.get(pk=event.subject_id)
    if group.finished_at:
        return
    status = group_progress.load_status(group)
    incident = group.incident

    def render(visibility: Visibility) -> str:
        stages = group_progress.describe_stages(status, visibility)
        return "\n".join([f"Started: {group.title}", f"{incident.severity} {incident.title}", *stages])

    _post(status, render, f"started:{group.pk}")


@event_handler("announce coordinated rollback outcomes", *events.GROUP_TERMINAL_EVENTS, events.GROUP_CANCEL_REQUESTED)
def announce_end(event: Event) -> None:
    """Announce how an approved coordinated rollback ended, in chats and to the people concerned."""
    group = RollbackGroup.objects.get(pk=event.subject_id)
    if not group.approved_at or not group.finished_at:
        return
    status = group_progress.load_status(group)
    send_group_outcome(group)
    _post(
        status,
        _build_outcome_renderer(status),
        get_outcome_key(group.pk),
        list_failure_recipients(group),
        NotificationKind.RUN_OUTCOME,
    )


def send_group_outcome(group: RollbackGroup) -> bool:
    """Notify people once the group has ended and been assessed, or has made things worse. Return True if sent now."""
    if not group.finished_at or get_sent_outcomes(group).exists():
        return False
    status = group_progress.load_status(group)
    if not any(member.is_still_worse for member in status.members) and any(map(expect_outcome, status.members)):
        return False
    send_outcome(
        status.members,
        _build_outcome_renderer(status),
        subject=fit_subject("{}: {}", _get_end_label(status), group.title),
        deduplication_key=get_outcome_key(group.pk),
        kind=NotificationKind.RUN_OUTCOME,
        link_url=group.get_absolute_url(),
    )
    return True


def _get_end_label(status: GroupStatus) -> str:
    if any(member.is_still_worse for member in status.members):
        return "Action needed"
    return "Completed" if status.group.state == RollbackState.SUCCEEDED else status.group.get_state_display()


def _build_outcome_renderer(status: GroupStatus) -> Callable[[Visibility], str]:
    group = status.group
    label = _get_end_label(status)
    reasons = [] if group.state == RollbackState.SUCCEEDED else [group.reason]
    details = {
        member: [
            f"\n{member.environment}: {get_effects(member).result}.",
            *describe_effectiveness(member),
            *describe_deploy_block(member),
        ]
        for member in status.members
        if member.first_call_at or member.state == RollbackState.SUCCEEDED
    }

    def render(visibility: Visibility) -> str:
        lines = [f"{label}: {group.title}", *reasons, *group_progress.describe_stages(status, visibility)]
        for member in group_progress.filter_visible(list(details), visibility):
            lines += details[member]
        return "\n".join(lines)

    return render


def _post(
    status: GroupStatus,
    render: Callable[[Visibility], str],
    deduplication_key: str,
    people: Iterable[Person] = (),
    kind: NotificationKind = NotificationKind.OTHER,
) -> None:
    """Post about a coordinated rollback in the chats of its incident and its environments, and message `people`.

    `render` builds the text for what a reader may see.
    """
    incident = status.group.incident
    url = settings.BASE_URL + status.group.get_absolute_url()
    scopes = [get_scope(member) for member in status.members]

    def render_direct_message(person: Person) -> str:
        return f"{render(get_internal_visibility(person))}\n{url}"

    for chat in list_run_connections("chat", incident, *(scope.environment for scope in scopes)):
        visibility = group_progress.get_channel_visibility(chat, incident)
        text = f"{render(visibility)}\n{url}"
        post_and_mention(
            chat,
            people,
            text,
            direct_text=render_direct_message,
            deduplication_key=deduplication_key,
            kind=kind,
            scopes=scopes,
            incident=incident,
        )
