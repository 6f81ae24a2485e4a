"""Notifies whoever is given command, a task, a role or an on-call override by someone else."""

from __future__ import annotations

from collections.abc import Iterable

from django.conf import settings
from django.db.models import QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.events import (
    OVERRIDE_CREATED,
    ROLE_ASSIGNED,
    ROLE_SUBSTITUTES_CHANGED,
    RoleAssignedDetails,
    SubstitutesChangedDetails,
)
from apps.accounts.models import OnCallOverride, Person, RoleAssignment, Substitute
from apps.checklists.events import ITEM_ADDED, TASK_ASSIGNED
from apps.checklists.models import Item
from apps.checklists.permissions import can_own_task
from apps.checklists.states import OPEN
from apps.communications.direct_messages import post_and_mention
from apps.incidents.events import COMMAND_ASSIGNED, COMMAND_TAKEN
from apps.incidents.lifecycle import is_urgent
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import list_connections
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("notify task assignees", TASK_ASSIGNED, ITEM_ADDED)
def notify_assignee(event: Event) -> None:
    """Notify the owner, unless the task is closed or they have lost access."""
    item = Item.objects.select_related("checklist__incident").get(pk=event.subject_id)
    owner, incident = item.owner, item.checklist.incident
    if owner and item.state == OPEN and can_own_task(owner, incident):
        subject = fit_subject("Task in {}: {}", incident.reference, item.text)
        _notify_responder(owner, event, incident, subject=subject, path=item.get_absolute_url())


@event_handler("notify new commanders", COMMAND_ASSIGNED)
def notify_commander(event: Event) -> None:
    """Notify the commander, unless they have lost access or already accepted, or command has changed again."""
    incident = Incident.objects.unmerged().filter(pk=event.subject_id).first()
    if incident is None or incident.commander is None or not can_see_internal(incident.commander, incident):
        return
    changes = Event.objects.filter(incident=incident, kind__in=[COMMAND_ASSIGNED.name, COMMAND_TAKEN.name])
    if changes.latest("seq") == event:
        subject = fit_subject("You are the commander of {}: {}", incident.reference, incident.title)
        _notify_responder(incident.commander, event, incident, subject=subject, path=incident.get_absolute_url())


@event_handler("notify new role members", ROLE_ASSIGNED)
def notify_role_member(event: Event) -> None:
    for assignment in get_announced_assignments([event]):
        subject = fit_subject("You now have the {} role", assignment.role.name)
        notify_of_assignment(assignment.person, event, subject=subject, path=reverse("people:profile"))


@event_handler("notify new backup approvers", ROLE_SUBSTITUTES_CHANGED)
def notify_substitutes(event: Event) -> None:
    added_ids = SubstitutesChangedDetails.parse(event.details).added_ids
    for substitute in Substitute.objects.filter(role__pk=event.subject_id, person__pk__in=added_ids):
        subject = fit_subject("You are a backup approver for {}", substitute.role.name)
        notify_of_assignment(substitute.person, event, subject=subject, path=reverse("incidents:home"))


@event_handler("announce on-call overrides", OVERRIDE_CREATED)
def announce_override(event: Event) -> None:
    if override := OnCallOverride.objects.filter(pk=event.subject_id, ends_at__gt=timezone.now()).first():
        notify_of_assignment(
            override.person, event, subject="You have a new on-call shift", path=reverse("people:on_call")
        )


def get_announced_assignments(events: Iterable[Event]) -> QuerySet[RoleAssignment]:
    """Return the assignments that these `ROLE_ASSIGNED` events announce, unless they have been revoked."""
    assignment_ids = [RoleAssignedDetails.parse(event.details).announced_assignment for event in events]
    return (
        RoleAssignment.objects.filter(pk__in=[pk for pk in assignment_ids if pk]).select_related("role").order_by("pk")
    )


def notify_of_assignment(person: Person, event: Event, *, subject: str, path: str) -> None:
    """Send the event by email and push, unless the person caused it or has been deactivated."""
    if person.pk == event.actor_id or not person.active:
        return
    # The audit log's text is internal, and can name other users.
    text = event.text if can_see_internal(person) else f"{subject}."
    channels = RecipientChannels([person], subject=None, organisation_id=event.organisation_id)
    notify_people(channels, text, deduplication_key=f"assignment:{event.pk}", scopes=(), subject=subject, link_url=path)


def _notify_responder(person: Person, event: Event, incident: Incident, *, subject: str, path: str) -> None:
    """Send the event by chat, email and push, unless the person caused it."""
    if person.pk == event.actor_id:
        return
    text = f"{incident.reference}: {event.text}"
    key = f"assignment:{event.pk}"
    for chat in list_connections("chat", incident, incident.organisation_id):
        post_and_mention(
            chat, [person], f"{text}\n{settings.BASE_URL}{path}", deduplication_key=key, scopes=(), incident=incident
        )
    notify_people(
        RecipientChannels([person], incident, incident.organisation_id),
        text,
        deduplication_key=key,
        scopes=(),
        subject=subject,
        link_url=path,
        urgent_ids={person.pk} if is_urgent(incident) and not incident.resolved_at else (),
        incident=incident,
    )
