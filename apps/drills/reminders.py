"""Reminders of upcoming and missed drills, sent once each through the outbox to chat and the leader's email."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.accounts.permission_codes import PROPOSE
from apps.communications.assignments import notify_of_assignment
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.drills import events
from apps.drills.models import Drill
from apps.drills.states import DrillState
from apps.drills.upcoming import UpcomingDrill, list_upcoming
from apps.incidents.follow_ups import DueItem
from apps.notifications.outbox import enqueue, fit_subject
from apps.notifications.scoped_channels import find_connection
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

REMINDER_LEAD_TIME = timedelta(days=7)
MAX_OVERDUE_AGE = timedelta(days=30)  # drills overdue for longer are only flagged on the page


@periodic_task("send drill reminders", interval_seconds=900)
def send_reminders() -> int:
    """Queue drill reminders for every organisation, and return the number of new messages. Idempotent."""
    return sum(process_each(Organisation.objects.all(), _remind_organisation))


@event_handler("notify drill leaders", events.PLANNED, events.RESCHEDULED)
def notify_leader(event: Event) -> None:
    """Notify the leader, unless the drill has started or changed again."""
    drill = Drill.objects.filter(pk=event.subject_id, state=DrillState.PLANNED, schedule=None).first()
    changes = Event.objects.filter(
        organisation=event.organisation_id, subject_kind=event.subject_kind, subject_id=event.subject_id
    )
    if drill and drill.leader and changes.latest("seq") == event:
        subject = fit_subject("You lead the drill of {}", drill.playbook.name)
        notify_of_assignment(drill.leader, event, subject=subject, path=_get_list_url())


def list_follow_ups(organisation_id: UUID) -> list[DueItem]:
    """Return the drills planned for the next few days as follow-ups. Drills without a leader are omitted."""
    until = timezone.localdate() + REMINDER_LEAD_TIME
    drills = Drill.objects.filter(
        organisation_id=organisation_id,
        state="planned",
        leader__isnull=False,
        day__lte=until,
        playbook__retired_at=None,
    )
    return [
        DueItem(
            f"Drill: {drill.playbook.name}",
            _get_start_time(drill.day, drill.organisation),
            drill.leader.name_with_status,
            _get_list_url(),
            permission=PROPOSE,
            assignee_id=drill.leader_id,
        )
        for drill in drills.select_related("playbook", "leader", "organisation")
        if drill.leader
    ]


def _remind_organisation(organisation: Organisation) -> int:
    """Queue reminders for drills that are due soon or recently overdue, and return the number of new messages."""
    today = timezone.localdate(timezone=get_organisation_time_zone(organisation))
    earliest_day = today - MAX_OVERDUE_AGE
    latest_day = today + REMINDER_LEAD_TIME
    queued_count = 0
    for upcoming in list_upcoming(organisation):
        # An upcoming drill has no `drill` row if it is due but no one has planned it yet.
        is_unstarted = upcoming.drill is None or upcoming.drill.state == DrillState.PLANNED
        if is_unstarted and earliest_day <= upcoming.day <= latest_day:
            queued_count += _queue_reminder(organisation, upcoming, today)
    return queued_count


def _queue_reminder(organisation: Organisation, upcoming: UpcomingDrill, today: date) -> int:
    """Queue the chat and email reminders for one drill, and return how many are new."""
    is_overdue = upcoming.day < today
    if is_overdue:
        timing_text = f"was due on {upcoming.day:%d %B} and is overdue"
    else:
        timing_text = f"is scheduled for {upcoming.day:%A, %d %B}"
    leader = upcoming.leader
    leader_note = f"Leader: {leader.name}." if leader else "No leader assigned."
    text = f"The drill of “{upcoming.playbook.name}” {timing_text}. {leader_note}\n{settings.BASE_URL}{_get_list_url()}"
    reminder_kind = "drill-late" if is_overdue else "drill-soon"
    reason = f"{reminder_kind}:{upcoming.playbook.pk}:{upcoming.day}"  # the outbox's deduplication key

    queued_count = 0
    if chat_connection := find_connection("chat", subject=None, organisation_id=organisation.pk):
        queued_count += enqueue(chat_connection, text, deduplication_key=reason, scopes=())
    if not leader or not leader.email:
        return queued_count
    if email_connection := find_connection("mail", subject=None, organisation_id=organisation.pk):
        subject = fit_subject("Drill {}: {}", "overdue" if is_overdue else "due soon", upcoming.playbook.name)
        queued_count += enqueue(
            email_connection, text, subject=subject, recipients=[leader.email], deduplication_key=reason, scopes=()
        )
    return queued_count


def _get_start_time(day: date, organisation: Organisation) -> datetime:
    return datetime.combine(day, time(9), get_organisation_time_zone(organisation))


def _get_list_url() -> str:
    return reverse("drills:drills")
