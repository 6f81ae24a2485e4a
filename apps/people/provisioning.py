"""Applies the access changes that the identity provider sends through SCIM.

Removing access takes effect immediately. Anything that adds access is a `ScimChange`, which goes through dual control
with the token's owner as its requester. Unlike a user's change, it is not applied when no one else could approve it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from uuid import UUID

from allauth.account.models import EmailAddress
from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from apps.accounts import dual_control, grants, lifecycle, membership
from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.events import (
    DEACTIVATION_FAILED,
    EMAIL_CHANGED,
    EXTERNAL_ID_CHANGED,
    GROUP_SYNC_SKIPPED,
    PERSON_DEPROVISIONED,
)
from apps.accounts.models import (
    GroupMapping,
    Membership,
    Organisation,
    Person,
    Role,
    RoleAssignment,
    ScimChange,
    ScimDirectory,
    ScimGroup,
    ScimGroupMember,
    ScimUser,
    User,
)
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import SCIM, Actor, may
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.people import address_reuse
from apps.timeline.audit_log import get_events_about, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.isolation.row_security import unrestricted

NO_APPROVER_MESSAGE = (
    "No one can approve this change. Reactivate a deactivated approver, or ask the portal operator to add one with "
    "“rollback-portal person create”, then retry."
)
EMAIL_IN_USE_MESSAGE = "The new address is in use, or another organisation has added or invited this account."
ACTION = "scim.change"
SOURCE = "scim"  # of role assignments
FAILURE_REPORT_INTERVAL = timedelta(days=1)


class LastAdministratorError(ApplicationError):
    """The identity provider tried to deactivate the only administrator."""

    def __init__(self, message: str, person: Person) -> None:
        super().__init__(message)
        self.person = person


class IdentityConflictError(ApplicationError):
    """The identity provider sent an update that may describe someone other than `person`."""

    def __init__(self, message: str, person: Person, external_id: str) -> None:
        super().__init__(message)
        self.person = person
        self.external_id = external_id


def find_directory(organisation_id: UUID) -> ScimDirectory | None:
    return ScimDirectory.objects.select_related("token", "owner").filter(organisation_id=organisation_id).first()


def lock_directory(organisation_id: UUID) -> ScimDirectory | None:
    """Take the organisation lock, which every change in this module needs, and return the directory."""
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)
    return find_directory(organisation_id)


def is_managed(person: Person) -> bool:
    """Return whether SCIM is enabled and the identity provider has created or adopted the person."""
    enabled_directories = ScimDirectory.objects.filter(token__revoked_at=None)
    return ScimUser.objects.filter(person=person, organisation__in=enabled_directories.values("organisation")).exists()


def has_access(person: Person) -> bool:
    return person.active or person.is_invited


def is_leaver(person: Person) -> bool:
    """Return whether the person has no access, and the identity provider does not consider them active."""
    scim_user = getattr(person, "scim_user", None)
    attributes = scim_user.attributes if scim_user else {}
    is_active_at_provider = bool(attributes) and attributes.get("active") is not False
    return not has_access(person) and not is_active_at_provider


def find_person_by_email(organisation_id: UUID, email: str) -> Person | None:
    return Person.objects.filter(organisation_id=organisation_id, email__iexact=email, erased_at=None).first()


def may_add_access(directory: ScimDirectory) -> PermissionResult:
    """Check whether the token may add access. Its owner may have kept a copy after losing their own access."""
    if directory.token.revoked_at:
        return deny("The SCIM token has been revoked. Create a new token.")
    if not may(directory.owner, ADMINISTER):
        return deny("The user who created the SCIM token is no longer an administrator. Replace the token.")
    return ALLOWED


def deactivate(person: Person) -> None:
    """Revoke the person's access and withdraw their pending changes. Raises LastAdministratorError."""
    withdraw(person.scim_changes.all())
    if not has_access(person):
        return
    try:
        lifecycle.deactivate_person(person, by=SCIM)
    except ApplicationError as error:
        raise LastAdministratorError(error.message, person) from error
    person.refresh_from_db()


def deprovision(directory: ScimDirectory, person: Person) -> None:
    """Deactivate the person and hide them from SCIM. Their external ID is kept, to recognise them if they return."""
    deactivate(person)
    assignment_ids = {str(row.role_id): str(row.pk) for row in person.role_assignments.filter(source=SOURCE)}
    person.scim_memberships.all().delete()
    sync_roles(directory, [person.pk])
    if assignment_ids:  # by role ID, for `scim.restoration`
        record_event(PERSON_DEPROVISIONED, person, by=SCIM, name=person.name, assignments=assignment_ids)
    person.scim_user, _ = ScimUser.objects.update_or_create(
        person=person,
        defaults={"organisation_id": person.organisation_id, "user_name": None, "attributes": {}, "is_deleted": True},
    )


def release_address(directory: ScimDirectory, leaver: Person) -> None:
    """Free a leaver's address for another person."""
    scim_user = getattr(leaver, "scim_user", None)
    if scim_user is None or not scim_user.attributes:  # SCIM would list them under the placeholder address
        deprovision(directory, leaver)
    leaver.scim_user.other_emails = sorted({*leaver.scim_user.other_emails, leaver.email})
    leaver.scim_user.save(update_fields=["other_emails"])
    address_reuse.release_address(leaver, by=SCIM)


@transaction.atomic
def resolve_identity_conflict(conflict: IdentityConflictError) -> None:
    """Let a later retry of a rejected update succeed, without giving the person's account to someone else.

    A person without access is deleted from SCIM, so that the provider stops matching them and creates a user. For
    anyone else, an approver must confirm that the new external ID is the same person.
    """
    directory = lock_directory(conflict.person.organisation_id)
    person = Person.objects.filter(pk=conflict.person.pk, erased_at=None).first()
    if directory is None or person is None:
        return
    if not has_access(person):
        deprovision(directory, person)
    elif conflict.external_id:
        kind = ScimChange.Kind.EXTERNAL_ID
        withdraw(person.scim_changes.filter(kind=kind).exclude(external_id=conflict.external_id))
        request_change(directory, person, kind, external_id=conflict.external_id)


@transaction.atomic
def report_failed_deactivation(person: Person) -> None:
    """Notify approvers and administrators, at most daily, that SCIM could not deactivate the last administrator.

    The settings page also shows the error, but only that administrator can open it.
    """
    reports = get_events_about(person).filter(kind=DEACTIVATION_FAILED.name)
    if reports.alias(time=corrected_time()).filter(time__gt=Now() - FAILURE_REPORT_INTERVAL).exists():
        return
    active_people = Person.objects.filter(organisation_id=person.organisation_id, active=True)
    recipients = active_people.filter(roles__permission_codes__overlap=[ADMINISTER, APPROVE]).distinct()
    recipient_ids = [str(recipient.pk) for recipient in recipients]
    record_event(DEACTIVATION_FAILED, person, by=SCIM, name=person.name, people=recipient_ids)


def filter_sensitive_roles(roles: Iterable[Role], organisation_id: UUID) -> set[Role]:
    """Return the roles that the identity provider cannot assign without approval.

    These have a sensitive permission or review a playbook. A reviewer can vote without the approve permission.
    """
    reviewer_slugs = dual_control.get_reviewer_roles(organisation_id)
    return {role for role in roles if role.slug in reviewer_slugs or _has_sensitive_permission(role)}


def _has_sensitive_permission(role: Role) -> bool:
    return not dual_control.SENSITIVE_PERMISSIONS.isdisjoint(grants.get_role_permissions(role))


def list_missing_groups(directory: ScimDirectory) -> list[str]:
    """Return the groups that map to a sensitive role, but that the identity provider has not sent through SCIM."""
    pushed_keys = _get_mapping_keys(ScimGroup.objects.filter(organisation_id=directory.organisation_id))
    mappings = _list_mappings(directory)
    sensitive_roles = filter_sensitive_roles((mapping.role for mapping in mappings), directory.organisation_id)
    required_keys = {mapping.group for mapping in mappings if mapping.role in sensitive_roles}
    return sorted(required_keys - pushed_keys)


def _list_mappings(directory: ScimDirectory) -> list[GroupMapping]:
    mappings = GroupMapping.objects.filter(organisation_id=directory.organisation_id)
    return list(mappings.select_related("role__group").prefetch_related("role__grants"))


def _get_mapping_keys(groups: Iterable[ScimGroup]) -> set[str]:
    """Return the names and external IDs by which a mapping can refer to the groups."""
    return {key for group in groups for key in (group.name, group.external_id) if key}


def sync_mapping(mapping: GroupMapping) -> None:
    """Sync the members of the SCIM groups that match a mapping, after it was added or removed."""
    directory = lock_directory(mapping.organisation_id)
    if directory is None:
        return
    is_match = Q(name=mapping.group) | Q(external_id=mapping.group)
    groups = ScimGroup.objects.filter(is_match, organisation_id=mapping.organisation_id)
    member_ids = ScimGroupMember.objects.filter(group__in=groups).values_list("person_id", flat=True)
    sync_roles(directory, member_ids)


def sync_roles(directory: ScimDirectory, person_ids: Iterable[UUID]) -> None:
    """Revoke, assign and request roles to match the people's SCIM groups. Manual assignments are left alone."""
    mappings = _list_mappings(directory)
    sensitive_roles = filter_sensitive_roles((mapping.role for mapping in mappings), directory.organisation_id)
    people = Person.objects.filter(pk__in=person_ids).select_related("user").order_by("pk")
    for person in people.prefetch_related("scim_memberships__group", "role_assignments__role", "scim_changes__role"):
        group_keys = _get_mapping_keys(member.group for member in person.scim_memberships.all())
        mapped_roles = {mapping.role for mapping in mappings if mapping.group in group_keys}
        _sync_person_roles(directory, person, mapped_roles, sensitive_roles)


def _sync_person_roles(
    directory: ScimDirectory, person: Person, mapped_roles: set[Role], sensitive_roles: set[Role]
) -> None:
    """Make the person's roles match `mapped_roles`, the roles that their SCIM groups map to."""
    assignments = person.role_assignments.all()
    for assignment in assignments:
        is_mapped = assignment.role in mapped_roles
        is_from_sso = assignment.source not in {"", SOURCE}  # neither manual nor from SCIM
        if is_mapped and is_from_sso:  # let SCIM manage it, so that leaving the group revokes it immediately
            assignment.source = SOURCE
            assignment.save(update_fields=["source"])
        elif not is_mapped and assignment.source == SOURCE:
            revoke_mapped_role(assignment, by=SCIM)

    missing_roles = mapped_roles - {assignment.role for assignment in assignments}
    # These cannot be assigned directly: they need approval, or the SCIM token may no longer add access.
    roles_to_request = {role for role in missing_roles if role in sensitive_roles or not may_add_access(directory)}
    obsolete_changes = [
        change for change in person.scim_changes.all() if change.role and change.role not in roles_to_request
    ]
    withdraw(obsolete_changes)
    if not has_access(person):
        return
    for role in sorted(missing_roles, key=lambda role: role.slug):
        if role in roles_to_request:
            request_change(directory, person, ScimChange.Kind.ROLE, role_id=role.pk)
        else:
            lifecycle.create_assignment(person, role, SCIM, SOURCE)


def revoke_mapped_role(assignment: RoleAssignment, *, by: Actor) -> None:
    """Revoke a role that a group assigned. If that would remove the last administrator, keep it and record an event."""
    person = assignment.person
    role = assignment.role
    try:
        lifecycle.revoke_role(person, role, by=by, source=assignment.source)
    except ApplicationError as error:
        record_event(GROUP_SYNC_SKIPPED, person, by=by, name=person.name, role=role.name, reason=error.message)


def request_change(
    directory: ScimDirectory,
    person: Person,
    kind: ScimChange.Kind,
    *,
    role_id: UUID | None = None,
    email: str = "",
    external_id: str = "",
) -> None:
    """Apply a change or request its approval, unless the identity provider has already sent it."""
    is_same_change = Q(kind=kind, role_id=role_id, email=email, external_id=external_id)
    if person.scim_changes.filter(is_same_change).exists():
        return
    change = ScimChange(organisation_id=person.organisation_id, person=person, kind=kind, email=email)
    change.role_id = role_id
    change.external_id = external_id
    change.save()
    submit(directory, change)


def submit(directory: ScimDirectory, change: ScimChange) -> None:
    """Apply the change or request its approval. If neither is possible, store the reason for the settings page."""
    blocked_reason = ""
    try:
        _apply_or_request_approval(directory, change)
    except ApplicationError as error:
        # That error advises waiting until approval is no longer needed, which never happens for a SCIM change.
        were_approvers_removed = error.code == "others_removed"
        blocked_reason = NO_APPROVER_MESSAGE if were_approvers_removed else error.message
    ScimChange.objects.filter(pk=change.pk).update(blocked_reason=blocked_reason)


@transaction.atomic
def retry_changes(person: Person, *, by: Person) -> None:
    """Resubmit the person's blocked, rejected and expired changes. Open requests are reused."""
    may(by, ADMINISTER, person).raise_if_denied()
    directory = lock_directory(person.organisation_id)
    if directory is None:
        return
    person.refresh_from_db()
    for change in person.scim_changes.all():
        submit(directory, change)


def withdraw(changes: Iterable[ScimChange]) -> None:
    """Delete the changes and void their approval requests."""
    for change in changes:
        void_request(change, reason="the change is no longer needed")
        change.delete()


def void_request(change: ScimChange, *, reason: str) -> None:
    arguments = {"change": str(change.pk)}
    dual_control.withdraw_pending_changes(change.person, ACTION, by=SCIM, reason=reason, arguments=arguments)


def delete_scim_data(person: Person) -> None:
    """Delete everything that the identity provider sent about an erased person."""
    withdraw(person.scim_changes.all())
    person.scim_memberships.all().delete()
    ScimUser.objects.filter(person=person).delete()


def apply_approved_change(by: Person, arguments: Mapping[str, str]) -> None:
    """Apply a change after a second person has approved it."""
    directory = lock_directory(by.organisation_id)
    change = ScimChange.objects.filter(pk=arguments["change"], organisation_id=by.organisation_id).first()
    if directory is None or change is None:
        raise ApplicationError("The identity provider has withdrawn this change. Nothing was changed.")
    _validate(directory, change)
    _apply(directory, change)


@transaction.atomic
def _apply_or_request_approval(directory: ScimDirectory, change: ScimChange) -> None:
    if is_already_applied(change):  # manually, by an administrator
        withdraw([change])
        sync_roles(directory, [change.person_id])  # a reactivated person may still lack their groups' roles
        return
    _validate(directory, change)
    if _needs_approval(change):
        _request_approval(directory, change)
    else:
        _apply(directory, change)


def _needs_approval(change: ScimChange) -> bool:
    if change.kind in {ScimChange.Kind.EMAIL, ScimChange.Kind.EXTERNAL_ID}:
        return True  # whoever has the new mailbox or identity can take over the account, whatever its roles
    sensitive_roles = filter_sensitive_roles(_list_affected_roles(change), change.organisation_id)
    return bool(sensitive_roles)


def _list_affected_roles(change: ScimChange) -> list[Role]:
    """Return the role that the change assigns, or else all of the person's roles."""
    return [change.role] if change.role else list(change.person.roles.all())


def _request_approval(directory: ScimDirectory, change: ScimChange) -> None:
    """Request approval in the name of the token's owner. Raises ApplicationError if no one else can approve."""
    permissions = grants.get_combined_permissions(_list_affected_roles(change))
    link_warning = membership.describe_copied_link(change.person)
    sensitive_change = dual_control.SensitiveChange(
        action=ACTION,
        subject=change.person,
        title=str(change),
        arguments={"change": str(change.pk)},
        affected_permissions=permissions,
        detail=f"Sent with the SCIM token that {directory.owner.name} created. {link_warning}".strip(),
        involved_people={str(owner_id): "created an earlier SCIM token" for owner_id in directory.former_owner_ids},
        always_needs_approval=True,
        depends_on=[Selector(EntryKind.ROLE, role.pk) for role in _list_affected_roles(change)],
    )
    pending_change = dual_control.request_second_approval(sensitive_change, by=directory.owner)
    if pending_change is None:
        raise ApplicationError(NO_APPROVER_MESSAGE)


def is_already_applied(change: ScimChange) -> bool:
    """Return whether an administrator has made the same change manually."""
    if change.role_id:
        return change.person.role_assignments.filter(role_id=change.role_id).exists()
    return change.kind == ScimChange.Kind.REACTIVATION and has_access(change.person)


def _validate(directory: ScimDirectory, change: ScimChange) -> None:
    """Raise ApplicationError if the change cannot be applied, even with approval."""
    may_add_access(directory).raise_if_denied()
    if change.kind == ScimChange.Kind.REACTIVATION:
        lifecycle.require_address(change.person)
    elif change.kind == ScimChange.Kind.EMAIL:
        _validate_email_change(change.person, change.email)
    elif change.kind == ScimChange.Kind.EXTERNAL_ID:
        scim_users = ScimUser.objects.filter(organisation_id=change.organisation_id)
        if scim_users.filter(external_id=change.external_id).exists():
            raise ApplicationError("Another user has this external ID.")


def _validate_email_change(person: Person, email: str) -> None:
    holder = find_person_by_email(person.organisation_id, email)
    if holder and not is_leaver(holder):
        raise ApplicationError(EMAIL_IN_USE_MESSAGE)
    if person.former_email:  # they have no account to rename, and are invited like a new user
        return
    # An account spans organisations, and one of them must not take it over. Invitations count too, even closed ones,
    # which can be reopened: whoever reads the new mailbox could accept an invitation meant for the old address.
    with unrestricted():
        is_shared = Person.objects.filter(user__people=person).exclude(pk=person.pk).exists()
    is_used_elsewhere = holder is None and User.objects.filter(email=email).exists()
    if is_shared or is_used_elsewhere:
        raise ApplicationError(EMAIL_IN_USE_MESSAGE)


def _apply(directory: ScimDirectory, change: ScimChange) -> None:
    """Assign the role, change the external ID or email address, or reactivate, depending on which field is set."""
    person = change.person
    change.delete()  # only unapplied changes are stored
    if change.role:
        if not is_already_applied(change):
            lifecycle.create_assignment(person, change.role, SCIM, SOURCE)
        return
    if change.external_id:
        _change_external_id(person, change.external_id)
        return
    if change.email:
        _change_email(directory, person, change.email)
    else:
        lifecycle.restore_access(person, by=SCIM)
        sync_roles(directory, [person.pk])
    if person.is_invited:  # queue a new invitation email
        Person.objects.filter(pk=person.pk).update(invitation_due_at=Now())


def _change_external_id(person: Person, external_id: str) -> None:
    scim_user = ScimUser.objects.get(person=person)
    scim_user.external_id = external_id
    if scim_user.attributes:
        scim_user.attributes["externalId"] = external_id
    scim_user.save()
    record_event(EXTERNAL_ID_CHANGED, person, by=SCIM, name=person.name)


def _change_email(directory: ScimDirectory, person: Person, email: str) -> None:
    if leaver := find_person_by_email(person.organisation_id, email):
        release_address(directory, leaver)
    old_email = person.former_email or person.email
    record_event(EMAIL_CHANGED, person, by=SCIM, name=person.name, before=old_email, email=email)
    person.email = email
    if person.former_email:
        _restore_account(directory, person)
        return
    if User.objects.filter(email=email).exists():  # the leaver's account kept it, for another organisation
        raise ApplicationError(EMAIL_IN_USE_MESSAGE)
    person.save(update_fields=["email"])
    User.objects.filter(people=person).update(email=email, shared_email="")
    EmailAddress.objects.filter(user_id=person.user_id).delete()  # allauth would still accept the old address


def _restore_account(directory: ScimDirectory, person: Person) -> None:
    """Link a returning leaver to an account for their new address, and resubmit their reactivation."""
    person.former_email = ""
    person.user = address_reuse.get_or_create_account(person.email, person.name, person.organisation_id)
    person.membership = Membership.CLOSED  # so that reactivation sends an invitation
    person.save(update_fields=["email", "former_email", "user", "membership"])
    for reactivation in person.scim_changes.filter(kind=ScimChange.Kind.REACTIVATION):
        submit(directory, reactivation)
