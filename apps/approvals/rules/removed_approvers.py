"""Recently removed approvers. A team of one needs no second approval, so removing colleagues must not create one."""

from __future__ import annotations

from datetime import UTC, timedelta
from uuid import UUID

from django.db.models import Q

from apps.accounts.events import (
    GROUP_UNMAPPED,
    PERSON_DEACTIVATED,
    PERSON_ERASED,
    ROLE_CHANGED,
    ROLE_GRANT_CHANGED,
    ROLE_REVOKED,
    RoleDetails,
)
from apps.accounts.models import Membership, Person, Role, RoleAssignment
from apps.accounts.permission_codes import APPROVE, PROPOSE
from apps.accounts.permissions import SCIM
from apps.approvals.models import Rule
from apps.approvals.rules.approvers import get_participants
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.timeline.models import Event

APPROVER_REMOVAL_COOLDOWN = timedelta(days=7)
PERSON_REMOVAL_KINDS = (PERSON_DEACTIVATED, PERSON_ERASED, ROLE_REVOKED)
REMOVAL_EVENT_KINDS = (*PERSON_REMOVAL_KINDS, ROLE_CHANGED, ROLE_GRANT_CHANGED, GROUP_UNMAPPED)


def list_recent_removals(organisation_id: UUID, permission: str = APPROVE) -> list[Event]:
    """Return the events in which a user or SCIM took `permission` from someone within the cooldown, latest first."""
    recent_events = Event.objects.filter(
        Q(actor_id__isnull=False) | Q(actor_name=SCIM.name),
        organisation_id=organisation_id,
        kind__in=[kind.name for kind in REMOVAL_EVENT_KINDS],
        occurred_at__gt=database_now() - APPROVER_REMOVAL_COOLDOWN,
    )
    return [event for event in recent_events.order_by("-pk") if _removes_permission(event, permission)]


def find_recent_removal(by: Person) -> Event | None:
    """Return the latest event within the cooldown in which someone other than `by` stopped being an approver."""
    return next((event for event in list_recent_removals(by.organisation_id) if event.subject_id != str(by.pk)), None)


def enforce_removal_cooldown(by: Person) -> None:
    """Raise ApplicationError if another approver was removed recently.

    A sole approver may make sensitive changes alone, so this stops a user from removing the others first.
    """
    if event := find_recent_removal(by):
        cooldown_end = (event.occurred_at + APPROVER_REMOVAL_COOLDOWN).strftime("%d %B")
        raise ApplicationError(
            f"Another approver was recently removed: {event.text} Nothing was changed. Reactivate a "
            "deactivated approver, ask the portal operator to add one with “rollback-portal person create”, "
            f"or wait until {cooldown_end} to make this change without approval.",
            code="others_removed",
        )


def works_alone(by: Person) -> bool:
    """Return whether no other user can propose or approve changes, and none could propose within the cooldown."""
    has_colleague = get_participants(by.organisation_id).exclude(pk=by.pk).exists()
    return not has_colleague and _find_colleague_removal(by.organisation_id, [by], PROPOSE) is None


def require_team_of_one(by: Person) -> None:
    """Raise ApplicationError if another user can propose changes, or could within the cooldown.

    For a waiver that no one else can approve. The caller has already enforced the cooldown for approvers.
    """
    problem = "Waiving approval requires a second user, and no other user can approve. Nothing was changed."
    advice = "Assign another user a role that can approve and submit the change again"
    if get_participants(by.organisation_id).exclude(pk=by.pk).exists():
        raise ApplicationError(f"{problem} {advice}.", code="nobody_else")
    if removal := _find_colleague_removal(by.organisation_id, [by], PROPOSE):
        cooldown_end = removal.occurred_at + APPROVER_REMOVAL_COOLDOWN
        raise ApplicationError(
            f"{problem} A team member was recently removed: {removal.text} {advice}, or wait until "
            f"{cooldown_end:%d %B}.",
            code="others_removed",
        )


def is_team_of_one(organisation_id: UUID) -> bool:
    """Return whether at most one person can propose or approve, and no other approver was removed recently."""
    participants = list(get_participants(organisation_id)[:2])
    return len(participants) <= 1 and _find_colleague_removal(organisation_id, participants) is None


def explain_self_approval_cooldown(organisation_id: UUID) -> str:
    """Return a notice if the sole operator's self-approval is suspended after an approver's removal, or else ""."""
    if not Rule.objects.filter(organisation_id=organisation_id, active=True, required_approvers__alone=True).exists():
        return ""
    participants = list(get_participants(organisation_id)[:2])
    if len(participants) > 1:
        return ""
    removal = _find_colleague_removal(organisation_id, participants)
    if removal is None:
        return ""
    ends_at = removal.occurred_at.astimezone(UTC) + APPROVER_REMOVAL_COOLDOWN
    return (
        f"Self-approval is suspended until {ends_at:%d %B, %H:%M} UTC because an approver was removed. "
        "Reactivate that user, or ask the portal operator to add an approver with “rollback-portal person create”."
    )


def _find_colleague_removal(
    organisation_id: UUID, participants: list[Person], permission: str = APPROVE
) -> Event | None:
    """Return the latest recent event in which a person other than `participants` lost `permission`.

    People who never accepted their invitation are ignored.
    """
    # Erasing a person also closes their membership, which must not make them look as if they had never joined.
    people = Person.objects.filter(organisation_id=organisation_id, erased_at=None)
    never_joined = people.exclude(membership=Membership.ACCEPTED)
    for event in list_recent_removals(organisation_id, permission):
        ignored_ids = {str(person.pk) for person in (*participants, *never_joined)}
        if _affects_colleague(event, ignored_ids):
            return event
    return None


def _affects_colleague(removal: Event, ignored_ids: set[str]) -> bool:
    """Return whether the removal may have affected a person whose ID is not in `ignored_ids`.

    A change to a role affects its members. The event does not list them, so anyone who has lost access or a role since
    then counts as a former member.
    """
    if removal.subject_kind == "person":
        return removal.subject_id not in ignored_ids
    members = Person.objects.filter(roles=UUID(removal.subject_id), active=True)
    later_departures = Event.objects.filter(
        organisation_id=removal.organisation_id,
        kind__in=[kind.name for kind in PERSON_REMOVAL_KINDS],
        pk__gt=removal.pk,
    )
    return members.exclude(pk__in=ignored_ids).exists() or later_departures.exclude(subject_id__in=ignored_ids).exists()


def _removes_permission(event: Event, permission: str) -> bool:
    """Return whether the event took the permission from a role or a person, in any scope."""
    details = RoleDetails.parse(event.details)
    if details.removed_permissions:
        return permission in details.removed_permissions

    # Earlier versions did not record which permissions a person lost, so use the roles as they are now.
    roles = Role.objects.filter(organisation_id=event.organisation_id, permission_codes__contains=[permission])
    if event.kind == ROLE_REVOKED.name:
        return roles.filter(name=details.role_name).exists()
    if event.kind == PERSON_DEACTIVATED.name:
        return RoleAssignment.objects.filter(role__in=roles, person_id=event.subject_id).exists()
    return False
