"""Notifies people on all channels when a run needs an operator: immediately, after 5 and 15 minutes, then every 15.

Each round is claimed by writing an event, so two workers notify only once. Reminders stop when an operator requests a
next step or the run continues. A coordinated rollback notifies once for all its members.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY, Scope, get_internal_visibility, get_scope
from apps.accounts.permissions import Visibility as ScopeVisibility
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.chat import group_progress
from apps.chat.threads import enqueue_in_thread
from apps.communications.approvals.reachability import MAX_NAMES_LISTED
from apps.communications.direct_messages import post_and_mention
from apps.communications.runs.run_messages import StoppedMessage, build_stopped_group_message, build_stopped_message
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.lifecycle import is_urgent
from apps.incidents.models import Incident
from apps.notifications.audiences import is_internal_channel
from apps.notifications.formats import get_chat_provider, is_email_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import NotificationFields
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import list_run_connections
from apps.paging.external_pagers import enqueue_trigger
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.rollbacks import commands, events
from apps.rollbacks.models import GroupStatus, Rollback, RollbackGroup
from apps.rollbacks.planning import list_operator_roles
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.status_pages.models import RouteTiming
from apps.status_pages.route_matching import list_eligible_routes
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import list_corrected
from apps.timeline.consumers import EVENT_RECORDED
from apps.timeline.models import Event, Visibility
from rollback_portal.text import join_names

FIRST_REMINDER_DELAY = timedelta(minutes=5)
REMINDER_INTERVAL = timedelta(minutes=15)
RELATED_FIELDS = ("approval_request", "incident__commander", "incident__environment__live", "organisation", "plan")
NOTIFICATION_EVENT_KINDS = (events.OPERATORS_NOTIFIED.name, events.NO_OPERATOR_NOTIFIED.name)
NO_CHANNEL_MESSAGE = "No chat, email or paging connection is configured."

Renderer = Callable[[ScopeVisibility], StoppedMessage]


@dataclass(frozen=True)
class Stoppage:
    """A run or a coordinated rollback that needs an operator. Notifications are recorded on the first of `runs`."""

    runs: Sequence[Rollback]  # those that have stopped
    stop_event: Event | None
    group_status: GroupStatus | None = None  # None for a single run

    @property
    def title(self) -> str:
        return self.group_status.group.title if self.group_status else self.runs[0].approval_request.title

    @property
    def members(self) -> Sequence[Rollback]:
        return self.group_status.members if self.group_status else self.runs

    def lock_if_stopped(self) -> bool:
        """Lock the run or the group, and return whether it still needs an operator."""
        subject = commands.lock(self.group_status.group if self.group_status else self.runs[0])
        return subject.state == RollbackState.NEEDS_OPERATOR

    def build_renderer(self) -> Renderer | None:
        """Return a function from a reader's visible environments to the message, or None if the run has resumed."""
        stuck_runs = [run for run in self.runs if run.state == RollbackState.NEEDS_OPERATOR]
        messages = {}
        for run in stuck_runs:
            if message := build_stopped_message(run):
                messages[run] = message
        if self.group_status:
            return partial(build_stopped_group_message, self.group_status, messages)
        if not messages:
            return None
        single_run_message = messages[self.runs[0]]
        return lambda visibility: single_run_message  # the same for every reader


def get_stopped_runs() -> QuerySet[Rollback]:
    """Return the runs outside groups that need an operator. An unattended drill pages no one."""
    return Rollback.objects.filter(state=RollbackState.NEEDS_OPERATOR, group=None, is_unattended_drill=False)


def get_stopped_groups() -> QuerySet[RollbackGroup]:
    return RollbackGroup.objects.unfinished().filter(state=RollbackState.NEEDS_OPERATOR)


@periodic_task(
    "notify about stopped runs", interval_seconds=2, due=[get_stopped_runs, get_stopped_groups], wake_on=EVENT_RECORDED
)
def notify_operators(now: datetime | None = None) -> int:
    """Send the notifications that are due for rollbacks that need an operator. Return the number handled."""
    runs = get_stopped_runs().select_related(*RELATED_FIELDS)
    groups = get_stopped_groups().select_related("joint_approval")
    handled_count = sum(process_each(runs, partial(_notify_about_run, now=now)))
    return handled_count + sum(process_each(groups, partial(_notify_about_group, now=now)))


def _notify_about_run(run: Rollback, now: datetime | None) -> int:
    stoppage = Stoppage([run], _get_latest_event([run], [events.NEEDS_OPERATOR.name]))
    return _notify_if_due(stoppage, now or database_now())


def _notify_about_group(group: RollbackGroup, now: datetime | None) -> int:
    stoppage = _load_group_stoppage(group)
    return _notify_if_due(stoppage, now or database_now()) if stoppage.runs else 0


def get_round_number(wait_time: timedelta) -> int:
    """Return which notification is due for a rollback that has waited this long for an operator.

    Round 0 is the initial notification. Reminders follow after FIRST_REMINDER_DELAY, then at every REMINDER_INTERVAL.
    """
    round_number = wait_time // REMINDER_INTERVAL
    if wait_time >= FIRST_REMINDER_DELAY:
        round_number += 1  # the early first reminder is an extra round
    return round_number


def is_current_round(key_parts: list[str]) -> bool:
    """Return whether the rollback in a message's deduplication key is still stopped, with no later reminder due."""
    event_id, round_number = key_parts[:2]
    (stop_event,) = list_corrected(Event.objects.filter(pk=event_id))
    if get_round_number(database_now() - stop_event.occurred_at) > int(round_number):
        return False
    if run := get_stopped_runs().filter(pk=stop_event.subject_id).first():
        return _get_latest_event([run], [events.NEEDS_OPERATOR.name]) == stop_event
    group = get_stopped_groups().filter(pk=stop_event.subject_id).first()
    return group is not None and _find_group_stop_event(group) == stop_event


def _load_group_stoppage(group: RollbackGroup) -> Stoppage:
    """Return the runs that block a coordinated rollback, with the event at which it began to wait for an operator."""
    status = group_progress.load_status(group)
    needing_operator = [member for member in status.members if member.state == RollbackState.NEEDS_OPERATOR]
    not_succeeded = status.unverified  # only from the stages that have started
    failed = [member for member in not_succeeded if member.state in FINAL_STATES]
    return Stoppage([*needing_operator, *failed], _find_group_stop_event(group), status)


def _find_group_stop_event(group: RollbackGroup) -> Event | None:
    """Return the first "needs operator" event since the group's last state change, or None.

    Reminders are timed from that event, so that members that stop later do not restart them.
    """
    kinds = [events.GROUP_NEEDS_OPERATOR.name, events.GROUP_STATE_CHANGED.name]
    history = Event.objects.for_incident(group.incident_id).filter(subject_id=str(group.pk), kind__in=kinds)
    stop_event = None
    for event in list_corrected(history.newest_first()):
        if event.kind != events.GROUP_NEEDS_OPERATOR.name:
            break
        stop_event = event
    return stop_event


def _notify_if_due(stoppage: Stoppage, now: datetime) -> int:
    """Send the notification that is due for a stopped rollback: the first one (round 0) or a reminder (a later round).

    Return the number of audit events recorded, which is 1 or 0.
    """
    stop_event = stoppage.stop_event
    if stop_event is None:
        return 0
    round_number = get_round_number(now - stop_event.occurred_at)
    round_key = f"stopped:{stop_event.pk}:{round_number}"
    last_event = _get_latest_event(stoppage.members, NOTIFICATION_EVENT_KINDS)
    if last_event:
        last_round_key = events.OperatorNotificationDetails.parse(last_event.details).round_key
        is_already_sent = last_round_key == round_key
        if is_already_sent:
            return _report_if_undelivered(stoppage, last_event, round_key)

    is_first = round_number == 0
    if not is_first and all(_has_pending_decision(run, stop_event.occurred_at) for run in stoppage.runs):
        return 0  # an operator has already requested the next step
    recipients = _list_recipients(stoppage.runs)
    render = stoppage.build_renderer()
    if render is None:  # no longer stopped
        return 0

    with transaction.atomic():
        is_unchanged = _lock_if_unchanged(stoppage, last_event)
        if not is_unchanged:  # the rollback has resumed, or another worker has sent this round
            return 0
        channel_names = _queue_notifications(stoppage, recipients, render, round_key, is_first=is_first)
        _record_notification(stoppage, round_key, recipients, channel_names)
    return 1


def _lock_if_unchanged(stoppage: Stoppage, last_event: Event | None) -> bool:
    """Lock the rollback, and return whether it is still stopped with no notification since `last_event`."""
    return stoppage.lock_if_stopped() and _get_latest_event(stoppage.members, NOTIFICATION_EVENT_KINDS) == last_event


def _get_latest_event(runs: Sequence[Rollback], kinds: Sequence[str]) -> Event | None:
    run_events = Event.objects.filter(
        organisation_id=runs[0].organisation_id, subject_kind="rollback", subject_id__in=[str(run.pk) for run in runs]
    )
    return next(iter(list_corrected(run_events.filter(kind__in=kinds).newest_first()[:1])), None)


def _has_pending_decision(run: Rollback, since: datetime) -> bool:
    """Return True if an approval request for one of the run's steps was opened after the run stopped."""
    step_ids = [str(pk) for pk in run.steps.values_list("pk", flat=True)]
    open_requests = ApprovalRequest.objects.filter(
        organisation_id=run.organisation_id,
        subject_kind="step",
        subject_id__in=step_ids,
        state=ApprovalState.OPEN,
        requested_at__gte=since,
    )
    return open_requests.exists()


def _list_recipients(runs: Sequence[Rollback]) -> list[Person]:
    """Return the incident commander, the on-call engineers and everyone who may operate a run, deduplicated."""
    organisation_id = runs[0].organisation_id  # the runs share their organisation and incident
    operator_roles = {role for run in runs for role in list_operator_roles(run)}
    operators = Person.objects.filter(
        organisation_id=organisation_id, active=True, role_assignments__role__slug__in=operator_roles
    )

    recipients = [duty.person for duty in list_on_call(organisation_id)]
    if commander := runs[0].incident.commander:
        recipients.insert(0, commander)
    recipients.extend(operators.order_by("name").select_related("user", "organisation"))
    return list(dict.fromkeys(recipients))


def _queue_notifications(
    stoppage: Stoppage, recipients: Sequence[Person], render: Renderer, round_key: str, *, is_first: bool
) -> list[str]:
    """Queue the message about a stopped rollback for chats, people, notification rules and the pager.

    `render` builds the message from the environments that a reader may see. `round_key` is the deduplication key.
    Return the names of the channels used.
    """
    run = stoppage.runs[0]
    incident = run.incident
    message = render(FULL_VISIBILITY)
    messages_by_person = dict.fromkeys(recipients, message)
    if stoppage.group_status is not None:  # a group spans environments, so name only those that each reader may see
        messages_by_person = {person: render(get_internal_visibility(person)) for person in recipients}

    scopes = [get_scope(member) for member in stoppage.members]
    chats = list_run_connections("chat", incident, *(scope.environment for scope in scopes))
    for chat in chats:
        text = render(group_progress.get_channel_visibility(chat, incident)).text
        post_and_mention(
            chat,
            recipients,
            text,
            deduplication_key=round_key,
            kind=NotificationKind.STOPPED_RUN,
            scopes=scopes,
            direct_text=lambda person: messages_by_person[person].text,
            incident=incident,
        )

    channels = RecipientChannels(recipients, incident, run.organisation_id)
    direct_chats = [chat for chat, accounts in channels.chats if accounts]
    channel_names = [chat.name for chat in chats if chat in direct_chats or is_internal_channel(chat)]
    urgent_ids = {person.pk for person in recipients} if is_urgent(incident) else set()
    notify_people(
        channels,
        lambda person: messages_by_person[person].body,
        deduplication_key=round_key,
        kind=NotificationKind.STOPPED_RUN,
        scopes=scopes,
        subject=message.subject,
        link_url=message.link_path,
        urgent_ids=urgent_ids,  # these people are notified even in quiet hours
        phone_alert_ids=urgent_ids,  # and also by SMS or voice call
        incident=incident,
    )
    channel_names += _list_personal_channel_names(channels, urgent_ids)
    channel_names += _queue_for_routes(incident, message, scopes, round_key, chats, channels)

    pagers = list_run_connections(PAGING_ROLE, incident, run.environment_id)
    if pagers:
        pager = pagers[0]
        channel_names.append(pager.name)
        if is_first:  # a pager sends its own reminders
            text = render(group_progress.get_channel_visibility(pager, incident)).text
            enqueue_trigger(
                pager,
                text,
                deduplication_key=round_key,
                kind=NotificationKind.STOPPED_RUN,
                scopes=scopes,
                subject=message.subject,
                incident=incident,
            )
    return channel_names


def _queue_for_routes(
    incident: Incident,
    message: StoppedMessage,
    scopes: Sequence[Scope],
    round_key: str,
    chats: Sequence[Connection],
    channels: RecipientChannels,
) -> list[str]:
    """Queue the message for each matching notification rule (route) that reaches a new chat or email address.

    `chats` and the people in `channels` already have the message. Return the names of the rules used.
    """
    notified_chats = set(chats)
    notified_emails = {person.email.lower() for person in channels.people if channels.can_email(person)}
    route_names: list[str] = []
    for route in list_eligible_routes(incident, Visibility.INTERNAL):
        if route.timing != RouteTiming.AT_ONCE:
            continue
        new_emails = [email for email in route.recipients if email.lower() not in notified_emails]
        if is_email_provider(route.connection.provider) and new_emails:
            notified_emails.update(email.lower() for email in new_emails)
        elif get_chat_provider(route.connection) and route.connection not in notified_chats:
            notified_chats.add(route.connection)
        else:
            continue  # the rule reaches no new address or chat
        fields: NotificationFields = {
            "kind": NotificationKind.STOPPED_RUN,
            "incident": incident,
            "route": route,
            "recipients": new_emails,
        }
        deduplication_key = f"{round_key}:{route.pk}"
        enqueue_in_thread(
            route.connection,
            message.text,
            deduplication_key=deduplication_key,
            scopes=scopes,
            subject=message.subject,
            **fields,
        )
        route_names.append(route.name)
    return route_names


def _list_personal_channel_names(channels: RecipientChannels, urgent_ids: set[UUID]) -> list[str]:
    """Return the names of the personal channels that reach at least one recipient."""
    names = []
    if any(channels.can_email(person) for person in channels.people):
        names.append(channels.email_connection.name if channels.email_connection else "email")
    if any(channel.device for person in channels.people for channel in channels.list_channels(person)):
        names.append("push notification")
    if any(person.pk in urgent_ids and channels.list_phone_labels(person) for person in channels.people):
        names.append("phone call")
    return names


def _record_notification(
    stoppage: Stoppage, round_key: str, recipients: Sequence[Person], channel_names: Sequence[str]
) -> None:
    """Record who was notified and on which channels, or why no one was."""
    if not channel_names:
        _record_notification_failure(stoppage, round_key, recipients, NO_CHANNEL_MESSAGE)
        return
    if not recipients:
        _record_notification_failure(stoppage, round_key, recipients, "No user has permission to operate this run.")
        return
    run = stoppage.runs[0]
    record_event(
        events.OPERATORS_NOTIFIED,
        run,
        by=SYSTEM,
        incident=run.incident_id,
        key=round_key,
        title=stoppage.title,
        people=join_names([person.name for person in recipients], "and"),
        ways=join_names(list(channel_names), "and"),
    )


def _record_notification_failure(stoppage: Stoppage, round_key: str, recipients: Sequence[Person], reason: str) -> None:
    """Record on the first stopped run that no operator could be notified, and whom it is waiting for."""
    run = stoppage.runs[0]
    names = join_names([person.name for person in recipients[:MAX_NAMES_LISTED]], "or")
    waiting_text = f" The run is waiting for {names}." if names else ""  # the reader may be one of them
    record_event(
        events.NO_OPERATOR_NOTIFIED,
        run,
        by=SYSTEM,
        incident=run.incident_id,
        key=round_key,
        title=stoppage.title,
        because=f"{reason}{waiting_text}",
    )


def _report_if_undelivered(stoppage: Stoppage, last_event: Event, round_key: str) -> int:
    """Record a failure event if all of the latest notifications about a stopped rollback have failed.

    `last_event` recorded their sending, and `round_key` prefixes their deduplication keys. Return 1 if recorded, or 0.
    """
    if last_event.kind == events.NO_OPERATOR_NOTIFIED.name:  # already reported
        return 0
    notifications = list(
        Notification.objects.filter(organisation_id=last_event.organisation_id, deduplication_key__startswith=round_key)
    )
    if not notifications or not all(_has_failed(notification) for notification in notifications):
        return 0
    with transaction.atomic():
        is_unchanged = _lock_if_unchanged(stoppage, last_event)
        if not is_unchanged:  # the rollback has resumed, or another worker got here first
            return 0
        reason = f"Delivery failed: {notifications[0].last_error}"
        _record_notification_failure(stoppage, round_key, _list_recipients(stoppage.runs), reason)
    return 1


def _has_failed(notification: Notification) -> bool:
    if notification.state == "delivered":
        return False
    return notification.state == "given_up" or bool(notification.last_error)
