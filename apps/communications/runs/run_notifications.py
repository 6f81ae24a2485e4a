"""Announces a run's start in chat, and its outcome in chat and to the people concerned."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from django.conf import settings

from apps.accounts.models import Person
from apps.accounts.permissions import get_scope
from apps.communications.direct_messages import post_and_mention
from apps.communications.runs.message_history import get_outcome_key, get_sent_outcomes
from apps.communications.runs.outcomes import send_outcome
from apps.communications.runs.run_messages import format_ended_message, format_ended_subject, format_started_message
from apps.core.clock import database_now
from apps.deployments.models import NOTIFICATION_ROLES
from apps.notifications.kinds import NotificationKind
from apps.notifications.scoped_channels import list_run_connections
from apps.paging.state_text import describe_state
from apps.rollbacks import events
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import expect_outcome
from apps.rollbacks.states import RollbackState, StepState
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


def _find_run(event: Event) -> Rollback | None:
    # `group_notifications` announces coordinated rollbacks, and an unattended drill reports its own result.
    runs = Rollback.objects.filter(pk=event.subject_id, group=None, is_unattended_drill=False)
    return runs.select_related("approval_request", "incident__commander", "target", "environment__service").first()


@event_handler("announce run starts", events.RUN_STARTED)
def announce_start(event: Event) -> None:
    run = _find_run(event)
    if run and not run.finished_at:
        _post(run, format_started_message(run), f"started:{run.pk}")


# A cancellation that takes effect at once records only CANCEL_REQUESTED.
@event_handler("announce run outcomes", events.SUCCEEDED, events.FAILED, events.CANCELLED, events.CANCEL_REQUESTED)
def announce_end(event: Event) -> None:
    """Announce how an approved run ended. Chats are skipped if it never started, or if its playbook has told them."""
    run = _find_run(event)
    if run is None or not run.approved_at or not run.finished_at:
        return
    send_run_outcome(run)
    never_started = run.state == RollbackState.CANCELLED and not run.steps.exclude(started_at=None).exists()
    if not never_started and not _has_playbook_announced_success(run):
        text = f"{format_ended_message(run)}\n{settings.BASE_URL}{run.get_absolute_url()}"
        _post(run, text, get_outcome_key(run.pk), list_failure_recipients(run), NotificationKind.RUN_OUTCOME)


def send_run_outcome(run: Rollback) -> bool:
    """Notify people once the run has ended and been assessed, or has made things worse. Return True if sent now."""
    if not (run.finished_at or run.is_still_worse) or get_sent_outcomes(run).exists() or expect_outcome(run):
        return False
    run.refresh_from_db(fields=["stored_outcome", "is_being_assessed"])  # it may have been assessed just now
    state_text = describe_state(run.environment_id, database_now())
    history = [line for line in format_ended_message(run).splitlines() if line not in state_text]
    text = "\n".join([*history, "", state_text]).rstrip()
    send_outcome(
        [run],
        lambda visibility: text,
        subject=format_ended_subject(run),
        deduplication_key=get_outcome_key(run.pk),
        kind=NotificationKind.RUN_OUTCOME,
        link_url=run.get_absolute_url(),
        state_text=state_text,
    )
    return True


def _post(
    run: Rollback,
    text: str,
    deduplication_key: str,
    people: Sequence[Person] = (),
    kind: NotificationKind = NotificationKind.OTHER,
) -> None:
    for chat in list_run_connections("chat", run.incident, run.environment_id):
        post_and_mention(
            chat,
            people,
            text,
            deduplication_key=deduplication_key,
            kind=kind,
            scopes=[get_scope(run)],
            incident=run.incident,
        )


def list_failure_recipients(run: Rollback | RollbackGroup) -> list[Person]:
    """Return the people to mention in chat for a failed run or group, or an empty list for any other state."""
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
