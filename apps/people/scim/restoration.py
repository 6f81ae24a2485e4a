"""Restores a user whom the identity provider removed and sent again, when no one is left to approve that.

An administrator can undo a recent deactivation alone. This extends that to the group roles that a deletion removed.
"""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from apps.accounts import dual_control, lifecycle
from apps.accounts.events import PERSON_DEPROVISIONED, ROLE_REVOKED
from apps.accounts.models import Membership, Person, ScimChange
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError
from apps.people import provisioning
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event


def may_restore(by: Person, change: ScimChange) -> bool:
    """Return whether the blocked change only returns recent access, and no second user could approve it."""
    person = change.person
    if not change.blocked_reason or person.membership != Membership.ACCEPTED or person.pk == by.pk:
        return False
    if change.kind != ScimChange.Kind.REACTIVATION and _find_former_assignment_id(change) is None:
        return False
    if provisioning.is_already_applied(change) or lifecycle.is_past_undo_window(person):
        return False
    directory = provisioning.find_directory(person.organisation_id)
    return bool(directory and provisioning.may_add_access(directory) and dual_control.describe_waiting_period(by))


@transaction.atomic
def restore(person: Person, *, by: Person) -> None:
    """Apply the person's changes that `may_restore` allows, and resubmit the others."""
    may(by, ADMINISTER, person).raise_if_denied()
    person = lifecycle.lock_person(person)
    changes = [change for change in person.scim_changes.all() if may_restore(by, change)]
    if not changes:
        raise ApplicationError(f"{person.name} has no access that you can restore alone. Select Retry instead.")
    for change in changes:
        if change.role:
            former_id = _find_former_assignment_id(change)
            lifecycle.create_assignment(person, change.role, by, provisioning.SOURCE, former_id=former_id)
        else:
            lifecycle.reactivate_person(person, by=by)
    provisioning.retry_changes(person, by=by)


def _find_former_assignment_id(change: ScimChange) -> UUID | None:
    """Return the assignment of the change's role that a recent deletion removed, unless a role was revoked since."""
    removals = Event.objects.alias(time=corrected_time()).filter(
        organisation_id=change.organisation_id,
        subject_kind="person",
        subject_id=str(change.person_id),
        kind__in=[PERSON_DEPROVISIONED.name, ROLE_REVOKED.name],
        time__gt=Now() - lifecycle.DEACTIVATION_UNDO_WINDOW,
    )
    latest = removals.order_by("id").last()
    if latest is None or latest.kind != PERSON_DEPROVISIONED.name:
        return None
    assignment_id = latest.details["assignments"].get(str(change.role_id))
    return UUID(assignment_id) if assignment_id else None
