"""Maps SSO groups to roles. Administrators edit the mappings, and each sign-in syncs the person's roles."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import IntegrityError, transaction

from apps.accounts import lifecycle
from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import SensitiveChange, record_change, request_second_approval
from apps.accounts.events import GROUP_CLAIM_OVERAGE, GROUP_MAPPED, GROUP_UNMAPPED
from apps.accounts.grants import describe_loss, get_role_permissions
from apps.accounts.models import GroupMapping, Organisation, Person, Role, RoleAssignment
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, Principal, may
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.people import provisioning
from apps.timeline.audit_log import SYSTEM, record_event

PROVIDER = "oidc"  # an installation has a single SSO provider


@transaction.atomic
def add_mapping(organisation: Organisation, *, group: str, role: Role, by: Actor) -> GroupMapping | None:
    """Assign `role` to the members of `group` from their next sign-in.

    Return None if a second approval is needed first. Raises InvalidInputError for a duplicate mapping.
    """
    may(by, ADMINISTER, organisation).raise_if_denied()
    if role.organisation_id != organisation.pk:
        raise InvalidInputError("role: not found.", code="unknown_reference", field="role")
    group_name = group.strip()
    if not group_name or len(group_name) > 200:
        raise InvalidInputError(
            "group: enter the name exactly as your identity provider sends it (at most 200 characters).", field="group"
        )
    if GroupMapping.objects.filter(organisation=organisation, provider=PROVIDER, group=group_name, role=role).exists():
        raise InvalidInputError(f"group: {group_name} is already mapped to {role.name}.", field="group")
    arguments = {"group": group_name, "role": str(role.pk)}
    title = f"Map the SSO group {group_name} to the {role.name} role"
    change = SensitiveChange(
        "group.map",
        organisation,
        title,
        arguments,
        frozenset(get_role_permissions(role)),
        depends_on=[Selector(EntryKind.ROLE, role.pk)],
    )
    pending_change = request_second_approval(change, by=by)
    if pending_change:
        return None
    return _create_mapping(organisation, group_name, role, by)


def apply_approved_mapping(by: Person, arguments: Mapping[str, str]) -> None:
    """Create the mapping after a second person has approved it."""
    may(by, ADMINISTER, by.organisation).raise_if_denied()
    role = Role.objects.filter(pk=arguments["role"], organisation_id=by.organisation_id).first()
    if role is None:
        raise ApplicationError("The role no longer exists. Nothing was changed.")
    _create_mapping(by.organisation, arguments["group"], role, by)


def _create_mapping(organisation: Organisation, group_name: str, role: Role, by: Actor) -> GroupMapping:
    try:
        with transaction.atomic():
            mapping = GroupMapping.objects.create(
                organisation=organisation, provider=PROVIDER, group=group_name, role=role
            )
    except IntegrityError as error:
        raise InvalidInputError(f"group: {group_name} is already mapped to {role.name}.", field="group") from error
    record_event(GROUP_MAPPED, role, by=by, role=role.name, group=group_name)
    provisioning.sync_mapping(mapping)
    record_change(
        organisation.pk, by, Selector(EntryKind.SSO_GROUP, role.pk, group_name), Selector(EntryKind.ROLE, role.pk)
    )
    return mapping


@transaction.atomic
def remove_mapping(mapping: GroupMapping, *, by: Principal) -> None:
    """Delete a mapping. If no other group maps to the role, revoke all of its SSO assignments immediately."""
    may(by, ADMINISTER, mapping).raise_if_denied()
    role = mapping.role
    mapping.delete()
    # If another group maps to the role, members of this one lose it at their next sign-in, which has no actor.
    member_ids = set(RoleAssignment.objects.filter(role=role, source=PROVIDER).values_list("person_id", flat=True))
    permission_loss = describe_loss([role] if member_ids - {by.pk} else [])
    record_event(GROUP_UNMAPPED, role, by=by, role=role.name, group=mapping.group, **permission_loss)
    provisioning.sync_mapping(mapping)
    if GroupMapping.objects.filter(role=role, provider=PROVIDER).exists():
        return
    for assignment in RoleAssignment.objects.filter(role=role, source=PROVIDER).select_related("person"):
        provisioning.revoke_mapped_role(assignment, by=by)


def sync_roles(person: Person, *, groups: frozenset[str] | None) -> None:
    """Assign and revoke roles to match the person's SSO groups. Manual assignments are left alone.

    If `groups` is None, the provider did not list them and nothing changes.
    """
    mappings = GroupMapping.objects.filter(organisation=person.organisation_id, provider=PROVIDER)
    if groups is None:
        if mappings.exists():  # record that the mapped roles could not be synchronised
            record_event(GROUP_CLAIM_OVERAGE, person, by=SYSTEM, name=person.name)
        return
    desired_roles = {
        mapping.role_id: mapping.role for mapping in mappings.select_related("role") if mapping.group in groups
    }
    sso_assignments = RoleAssignment.objects.filter(person=person, source=PROVIDER).select_related("role")
    for assignment in sso_assignments:
        if assignment.role_id not in desired_roles:
            provisioning.revoke_mapped_role(assignment, by=SYSTEM)
    scim_only_roles: set[Role] = set()
    if provisioning.is_managed(person):
        scim_only_roles = provisioning.filter_sensitive_roles(desired_roles.values(), person.organisation_id)
    for role in desired_roles.values():
        if role in scim_only_roles:
            continue  # a claim would bypass the approval that a SCIM group needs
        lifecycle.assign_role(person, role, by=SYSTEM, source=PROVIDER)


def parse_group_claim(claim: object) -> frozenset[str]:
    """Return the groups in a claim. A string is one group; any other non-list value is none."""
    entries = claim if isinstance(claim, list) else [claim]
    return frozenset(group for group in entries if isinstance(group, str))
