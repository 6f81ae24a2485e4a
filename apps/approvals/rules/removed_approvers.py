"""Recently removed approvers. A team of one needs no second approval, so removing colleagues must not create one."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import UTC, timedelta
from uuid import UUID

from django.db import connection

from apps.accounts.events import PERSON_DEACTIVATED
from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, PROPOSE
from apps.approvals.rules.approvers import get_participants, has_other_approver, list_approver_roles
from apps.core.exceptions import ApplicationError
from apps.timeline.models import Event

APPROVER_REMOVAL_COOLDOWN = timedelta(days=7)  # as in the Postgres function `find_colleague_removal`
PARTICIPANT_PERMISSIONS = (PROPOSE, APPROVE)
MAX_SMALL_TEAM_SIZE = 3


def find_recent_removal(
    by: Person, permissions: Sequence[str] = (APPROVE,), environment_ids: Collection[UUID] | None = None
) -> Event | None:
    """Return the latest event within the cooldown in which a colleague of `by` lost one of the permissions.

    With `environment_ids`, they must have lost it in one of those environments.
    """
    removals = Event.objects.raw(
        "SELECT * FROM timeline_event WHERE id = (SELECT find_colleague_removal(%s, %s, %s, %s::uuid[]))",
        [by.organisation_id, by.pk, list(permissions), None if environment_ids is None else list(environment_ids)],
    )
    return next(iter(removals), None)


def load_small_team(organisation_id: UUID) -> dict[UUID, set[str]]:
    """Map the ID of each participant of a small team to the slugs of their roles.

    Empty for a larger team, for a team of one, and while a recent removal could be the reason that the team is small.
    """
    participants = list(get_participants(organisation_id).prefetch_related("roles")[: MAX_SMALL_TEAM_SIZE + 1])
    if not 1 < len(participants) <= MAX_SMALL_TEAM_SIZE:
        return {}
    if any(find_recent_removal(person, PARTICIPANT_PERMISSIONS) for person in participants):
        return {}
    return {person.pk: {role.slug for role in person.roles.all()} for person in participants}


def enforce_removal_cooldown(by: Person) -> None:
    """Raise ApplicationError if another approver was removed recently.

    A sole approver may make sensitive changes alone, so this stops a user from removing the others first.
    """
    if event := find_recent_removal(by):
        cooldown_end = (event.occurred_at + APPROVER_REMOVAL_COOLDOWN).strftime("%d %B")
        raise ApplicationError(
            f"Another approver was recently removed: {event.text} Nothing was changed. You can make this change "
            f"without approval from {cooldown_end}. To act sooner, {describe_removal_remedy(event)}.",
            code="others_removed",
        )


def describe_waiting_period(person: Person) -> str:
    """Say until when `enforce_removal_cooldown` refuses the person's changes and what would help, or return ""."""
    removal = find_recent_removal(person)
    if removal is None or has_other_approver(person):
        return ""
    ends_at = removal.occurred_at.astimezone(UTC) + APPROVER_REMOVAL_COOLDOWN
    return (
        f"An approver was removed, so you cannot do this alone until {ends_at:%-d %b %Y, %H:%M} UTC. "
        f"To act sooner, {describe_removal_remedy(removal)}."
    )


def describe_removal_remedy(removal: Event) -> str:
    """Say how to get a second approver during the cooldown. Only a deactivation can be undone alone."""
    remedy = "ask the portal operator to add an approver with “rollback-portal person create”"
    approver_roles = list_approver_roles(removal.organisation_id)
    if not approver_roles:
        return f"create a role that can approve, and {remedy}"
    if removal.kind != PERSON_DEACTIVATED.name:
        return remedy
    restorable = Person.objects.filter(active=False, erased_at=None, former_email="", roles__slug__in=approver_roles)
    return f"reactivate that user, or {remedy}" if restorable.filter(pk=removal.subject_id).exists() else remedy


def works_alone(by: Person) -> bool:
    """Return whether no other user can propose or approve changes, and none could within the cooldown."""
    return _has_no_colleague(by.organisation_id, by.pk)


def require_team_of_one(by: Person, action: str = "Waiving approval") -> None:
    """Raise ApplicationError if another user can propose changes, or could within the cooldown.

    For an action that no one else can approve. The caller has already enforced the cooldown for approvers.
    """
    problem = f"{action} requires a second user, and no other user can approve. Nothing was changed."
    advice = "Assign another user a role that can approve and submit the change again"
    if get_participants(by.organisation_id).exclude(pk=by.pk).exists():
        raise ApplicationError(f"{problem} {advice}.", code="nobody_else")
    if removal := find_recent_removal(by, [PROPOSE]):
        cooldown_end = removal.occurred_at + APPROVER_REMOVAL_COOLDOWN
        raise ApplicationError(
            f"{problem} A team member was recently removed: {removal.text} {advice}, or wait until "
            f"{cooldown_end:%d %B}.",
            code="others_removed",
        )


def is_team_of_one(organisation_id: UUID) -> bool:
    """Return whether at most one person can propose or approve, and no other was removed recently."""
    person_ids = list(get_participants(organisation_id).values_list("pk", flat=True)[:2])
    return len(person_ids) <= 1 and _has_no_colleague(organisation_id, next(iter(person_ids), None))


def _has_no_colleague(organisation_id: UUID, person_id: UUID | None) -> bool:
    with connection.cursor() as cursor:
        cursor.execute("SELECT works_alone(%s, %s)", [organisation_id, person_id])
        return bool(cursor.fetchone()[0])
