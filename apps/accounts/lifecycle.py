"""State changes of organisations, people and role assignments, in lifecycle order."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts import grants, membership
from apps.accounts.authentication import sessions
from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import SENSITIVE_PERMISSIONS, SensitiveChange, record_change, request_second_approval
from apps.accounts.events import (
    CONTACT_CHANGED,
    INVITATION_REVOKED,
    ORGANISATION_CREATED,
    PERSON_ADDED,
    PERSON_DEACTIVATED,
    PERSON_REACTIVATED,
    PERSON_RENAMED,
    ROLE_ASSIGNED,
    ROLE_REVOKED,
)
from apps.accounts.grants import get_role_permissions, reject_self_escalation
from apps.accounts.models import Membership, Organisation, Person, Role, RoleAssignment, User
from apps.accounts.new_people import AddedPeople, NewPerson, clean_phone, create_people, validate_fields
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, Principal, clear_permission_cache, may
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.core.ids import new_id
from apps.core.time_zones import get_zone_names
from apps.timeline.audit import atomic_batch, insert
from apps.timeline.audit_log import SYSTEM, System, record_event
from apps.timeline.clock_corrections import corrected_time
from rollback_portal.text import pluralise

DEACTIVATION_UNDO_WINDOW = timedelta(days=7)


@transaction.atomic
def create_organisation(
    slug: str,
    *,
    name: str,
    by: Person | System,
    time_zone: str = "UTC",
    has_legacy_approval_defaults: bool = False,
    requires_redeployment_approval: bool = True,
) -> Organisation:
    """Create an organisation with the standard roles.

    Raises InvalidInputError for a duplicate or invalid slug. Checks no permission: only the command line and the setup
    link call this, and no roles exist yet.
    """
    organisation = Organisation(
        slug=slug.lower(),
        name=name.strip(),
        time_zone=time_zone,
        has_legacy_approval_defaults=has_legacy_approval_defaults,
        requires_redeployment_approval=requires_redeployment_approval,
    )
    validate_fields(organisation)
    _validate_time_zone(time_zone)
    try:
        with transaction.atomic():
            organisation.save()
    except IntegrityError as error:
        raise InvalidInputError(f"slug: an organisation with the slug {slug} already exists.", field="slug") from error
    grants.create_standard_roles(organisation)
    record_event(ORGANISATION_CREATED, organisation, by=by, name=organisation.name)
    record_change(organisation.pk, SYSTEM, Selector(EntryKind.ROLE))
    return organisation


def add_person(
    organisation: Organisation,
    *,
    email: str,
    by: Actor,
    name: str = "",
    roles: Iterable[str] = (),
    password_hash: str | None = None,
    user: User | None = None,
) -> Person:
    """Add a person with the given role slugs. See `add_people`."""
    (person,) = add_people(organisation, [NewPerson(email, name, tuple(roles), "", password_hash, user)], by=by).people
    return person


@transaction.atomic
def add_people(organisation: Organisation, entries: Sequence[NewPerson], *, by: Actor) -> AddedPeople:
    """Add people in order. Sensitive roles may wait for a second person's approval.

    Raises InvalidInputError for an invalid or duplicate email, an invalid phone number or an unknown role.
    """
    may(by, ADMINISTER, organisation).raise_if_denied()
    additions = create_people(organisation, entries, by)
    roles_without_approver: set[frozenset[Role]] = set()  # adding people adds no approver, so ask only once
    selectors = []
    has_pending_roles = False
    with ExitStack() as writes:
        writes.enter_context(atomic_batch())
        for person, roles in additions:
            record_event(PERSON_ADDED, person, by=by, name=person.name, email=person.email)
            sensitive_roles = [role for role in roles if get_role_permissions(role) & SENSITIVE_PERMISSIONS]
            is_approval_pending = False
            if sensitive_roles and frozenset(sensitive_roles) not in roles_without_approver:
                writes.close()  # an approval request reads its own writes, so they cannot be deferred
                is_approval_pending = _request_role_approval(person, sensitive_roles, by)
                writes.enter_context(atomic_batch())
            if is_approval_pending:
                has_pending_roles = True
            else:
                roles_without_approver.add(frozenset(sensitive_roles))
            for role in roles:
                if not (is_approval_pending and role in sensitive_roles):
                    selectors += _store_assignment(person, role, by, "", new_id(), is_initial=True)
            if person.phone:
                record_event(CONTACT_CHANGED, person, by=by, name=person.name)
    if selectors:
        record_change(organisation.pk, by, *selectors)
    return AddedPeople([person for person, _ in additions], has_pending_roles)


@transaction.atomic
def change_details(person: Person, *, name: str, time_zone: str, by: Person) -> Person:
    """Change the actor's own name and display time zone ("" means the organisation's)."""
    if by.pk != person.pk:
        raise ForbiddenError("You can only edit your own details.")
    person = lock_person(person)
    old_name = person.name
    person.name = name.strip()
    _validate_time_zone(time_zone or "UTC")
    validate_fields(person)
    person.save(update_fields=["name"])
    User.objects.filter(people=person).update(time_zone=time_zone)
    if person.name != old_name:
        record_event(PERSON_RENAMED, person, by=by, before=old_name, name=person.name)
    return person


@transaction.atomic
def assign_role(person: Person, role: Role, *, by: Person | System, source: str = "") -> Person:
    """Assign `role` to `person`, manually or through the SSO provider named in `source`.

    If a second person must approve the role, this only requests that approval.
    """
    person = lock_person(person)
    may(by, ADMINISTER, person).raise_if_denied()
    if person.organisation_id != role.organisation_id:
        raise InvalidInputError("role: not found.", code="unknown_reference", field="role")
    assignment = RoleAssignment.objects.filter(person=person, role=role)
    if person.pk == by.pk and not assignment.exists():
        reject_self_escalation(by, role, get_role_permissions(role), self_assigning=True)
    if not assignment.exists():
        is_approval_pending = _request_role_approval(person, [role], by)
        if not is_approval_pending:
            create_assignment(person, role, by, source)
    elif not source:
        # Assigning a role manually converts an existing SSO assignment, so that the provider can no longer revoke it.
        converted_count = assignment.exclude(source="").update(source="")
        if converted_count:
            record_event(ROLE_ASSIGNED, person, by=by, name=person.name, role=role.name)
    return person


@transaction.atomic
def revoke_role(person: Person, role: Role, *, by: Actor, source: str | None = None) -> Person:
    """Revoke `role` from `person`, effective from their next request. Fails for the last administrator.

    With `source`, the role is revoked only if that SSO provider assigned it.
    """
    person = lock_person(person)
    may(by, ADMINISTER, person).raise_if_denied()
    assignment = RoleAssignment.objects.filter(person=person, role=role)
    if source is not None and not assignment.filter(source=source).exists():
        return person
    if ADMINISTER in role.permission_codes:
        _require_other_administrator(person, role)
    deleted_count, _ = assignment.delete()
    if deleted_count:
        grants.remove_from_role_group(person, role)
        record_event(ROLE_REVOKED, person, by=by, name=person.name, role=role.name, **grants.describe_loss([role]))
    return person


@transaction.atomic
def change_contact(person: Person, *, phone: str, by: Principal) -> Person:
    """Set a person's phone number ("" removes it). Allowed for the person and for administrators."""
    if by.pk != person.pk:
        may(by, ADMINISTER, person).raise_if_denied()
    person = lock_person(person)
    old_phone = person.phone
    person.phone = clean_phone(phone)
    if person.phone != old_phone:
        person.save(update_fields=["phone"])
        record_event(CONTACT_CHANGED, person, by=by, name=person.name)  # the number is private, so omit it
    return person


@transaction.atomic
def deactivate_person(person: Person, *, by: Person | System) -> Person:
    """Deactivate a person immediately: end their sessions, revoke their tokens and unlink their chat accounts.

    For a person who has not accepted yet, revoke the invitation instead.
    """
    person = lock_person(person)
    may(by, ADMINISTER, person).raise_if_denied()
    if person.is_invited:
        person.membership = Membership.CLOSED
        person.save(update_fields=["membership"])
        record_event(INVITATION_REVOKED, person, by=by, name=person.name)
        return person
    if not person.active:
        raise ApplicationError(f"{person.name} is already deactivated.", state="deactivated")
    revoke_access(person, by=by)
    record_event(PERSON_DEACTIVATED, person, by=by, name=person.name, **grants.describe_loss(person.roles.all()))
    return person


def revoke_access(person: Person, *, by: Person | System) -> None:
    """Revoke all access of a locked person. Fails for the last administrator. The caller records the deactivation."""
    _require_other_administrator(person, role=None)
    person.active = False
    person.save(update_fields=["active"])
    sessions.revoke_credentials(sessions.CredentialRevocation(person, by))
    for role in person.roles.all():
        grants.remove_from_role_group(person, role)
    sessions.revoke_if_inactive(person.user)


@transaction.atomic
def reactivate_person(person: Person, *, by: Actor) -> Person:
    """Reactivate a person with their previous roles. Their old tokens and chat links stay revoked.

    A person who never accepted is invited again.
    """
    person = lock_person(person)
    may(by, ADMINISTER, person).raise_if_denied()
    if person.active:
        raise ApplicationError(f"{person.name} is already active.", state="active")
    require_address(person)
    if person.membership != Membership.ACCEPTED:
        return _reinvite(person, by)
    # Restoring sensitive roles needs a second person's approval, unless this undoes a recent deactivation.
    roles_to_approve = list(person.roles.all()) if is_past_undo_window(person) else []
    change = SensitiveChange(
        action="person.reactivate",
        subject=person,
        title=f"Reactivate {person.name}",
        arguments={"person": str(person.pk)},
        affected_permissions=grants.get_combined_permissions(roles_to_approve),
        depends_on=select_person_access(person),
    )
    pending_change = request_second_approval(change, by=by)
    if pending_change:  # the person stays inactive until it is approved
        return person
    return _activate(person, by)


def require_address(person: Person) -> None:
    """Raise ApplicationError if the person's email address was given to someone else, so they have no account."""
    if person.former_email:
        raise ApplicationError(
            f"{person.former_email} was reassigned to another user. To restore {person.name}, give them a new address "
            "at the identity provider.",
            code="email_released",
        )


def restore_access(person: Person, *, by: Actor) -> None:
    """Reactivate or reinvite a locked person. The caller is responsible for the permission check and dual control."""
    if person.membership == Membership.CLOSED:
        _reinvite(person, by)
    elif not person.active and not person.is_invited:
        _activate(person, by)


def is_past_undo_window(person: Person) -> bool:
    """Return True if the deactivation is too old for reactivation to count as undoing a mistake."""
    deactivations = membership.get_events(person, PERSON_DEACTIVATED.name).alias(time=corrected_time())
    return not deactivations.filter(time__gt=timezone.now() - DEACTIVATION_UNDO_WINDOW).exists()


def _activate(person: Person, by: Actor) -> Person:
    person.active = True
    person.save(update_fields=["active"])
    for role in person.roles.all():
        grants.add_to_role_group(person, role)
    record_event(PERSON_REACTIVATED, person, by=by, name=person.name)
    return person


def lock_person(person: Person) -> Person:
    """Lock the organisation, then the person, to serialize changes to who administers the organisation.

    `no_key=True` avoids a deadlock. Another transaction, such as an approval, may hold the person's lock and then check
    a foreign key to the organisation at commit. A plain FOR UPDATE would block that check.

    Raises ApplicationError for an erased person, who can no longer be changed.
    """
    Organisation.objects.select_for_update(no_key=True).get(pk=person.organisation_id)
    queryset = Person.objects.select_for_update(of=["self"], no_key=True).select_related("user", "organisation")
    person = queryset.get(pk=person.pk)
    if person.erased_at:
        raise ApplicationError(f"{person.name} has been erased. Nothing was changed.", state="erased")
    return person


def _request_role_approval(person: Person, roles: Sequence[Role], by: Actor) -> bool:
    """Request a second approval if the roles are sensitive. Return True if the assignment must wait for it."""
    arguments = {"person": str(person.pk), "roles": [str(role.pk) for role in roles]}
    permissions = grants.get_combined_permissions(roles)
    role_names = " and ".join(role.name for role in roles)
    title = f"Assign the {role_names} {pluralise(len(roles), 'role')} to {person.name}"
    change = SensitiveChange(
        action="role.give",
        subject=person,
        title=title,
        arguments=arguments,
        affected_permissions=permissions,
        detail=membership.describe_copied_link(person),  # warns the approver if someone copied the invite link
        depends_on=[Selector(EntryKind.ROLE, role.pk) for role in roles],
    )
    pending_change = request_second_approval(change, by=by)
    return pending_change is not None


def apply_approved_roles(by: Person, arguments: Mapping[str, Any]) -> None:
    """Assign the approved roles, skipping any that the person already holds."""
    person = lock_person(Person.objects.get(pk=arguments["person"], organisation_id=by.organisation_id))
    may(by, ADMINISTER, person).raise_if_denied()
    for role in Role.objects.filter(pk__in=arguments["roles"], organisation_id=by.organisation_id).order_by("slug"):
        if not RoleAssignment.objects.filter(person=person, role=role).exists():
            create_assignment(person, role, by)


def apply_approved_reactivation(by: Person, arguments: Mapping[str, Any]) -> None:
    """Reactivate a person after a second person has approved it."""
    person = lock_person(Person.objects.get(pk=arguments["person"], organisation_id=by.organisation_id))
    may(by, ADMINISTER, person).raise_if_denied()
    require_address(person)
    if not person.active:
        _activate(person, by)


def _reinvite(person: Person, by: Actor) -> Person:
    if person.is_invited:
        raise ApplicationError(f"{person.name} already has a pending invitation. Nothing was changed.", state="invited")
    person.membership = Membership.INVITED
    person.save(update_fields=["membership"])
    record_event(PERSON_ADDED, person, by=by, name=person.name, email=person.email)
    return person


def create_assignment(
    person: Person, role: Role, by: Actor, source: str = "", *, former_id: UUID | None = None
) -> None:
    """Assign a role. The caller is responsible for the permission check and dual control.

    `former_id` restores a revoked assignment, which the baseline recognises if it had been approved.
    """
    selectors = _store_assignment(person, role, by, source, former_id or new_id(), is_initial=False)
    record_change(person.organisation_id, by, *selectors)


def _store_assignment(
    person: Person, role: Role, by: Actor, source: str, assignment_id: UUID, *, is_initial: bool
) -> list[Selector]:
    """Store the assignment and its event. Return the baseline entries to pass to `record_change`."""
    insert(
        RoleAssignment(
            pk=assignment_id, organisation_id=person.organisation_id, person=person, role=role, source=source
        )
    )
    grants.add_to_role_group(person, role)
    clear_permission_cache(person)
    # A new user gets an invitation instead, and a directory sync can assign thousands of roles at once.
    is_announced = isinstance(by, Person) and by != person and person.active and not (is_initial or source)
    details = {"announced_assignment": str(assignment_id)} if is_announced else {}
    record_event(ROLE_ASSIGNED, person, details, by=by, name=person.name, role=role.name)
    # Whoever assigns a role by hand has seen its permissions. A group sync has not.
    permissions = [] if source else [Selector(EntryKind.ROLE, role.pk)]
    return [Selector(EntryKind.MEMBER, role.pk, str(person.pk)), *permissions]


def select_person_access(person: Person) -> list[Selector]:
    """Select the baseline entries for the person's roles and their permissions."""
    permissions = [Selector(EntryKind.ROLE, role.pk) for role in person.roles.order_by("pk")]
    return [Selector(EntryKind.MEMBER, part=str(person.pk)), *permissions]


def _require_other_administrator(person: Person, role: Role | None) -> None:
    """Raise ApplicationError if no administrator would remain. `role=None` means that the person loses all roles."""
    admin_assignments = RoleAssignment.objects.filter(
        organisation_id=person.organisation_id, role__permission_codes__contains=[ADMINISTER], person__active=True
    )
    removed_assignments = admin_assignments.filter(person=person)
    if role is not None:
        removed_assignments = removed_assignments.filter(role=role)
    remaining_assignments = admin_assignments.exclude(pk__in=removed_assignments.values("pk"))
    if removed_assignments.exists() and not remaining_assignments.exists():
        raise ApplicationError(
            f"{person.name} is the only administrator. Assign an administrator role to another user first."
        )


def _validate_time_zone(name: str) -> None:
    if name not in get_zone_names():
        raise InvalidInputError(f"time_zone: unknown time zone {name!r}.", field="time_zone")
