"""SCIM groups. Their members get the roles that administrators have mapped to the group."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any
from uuid import UUID

import scim2_models as scim
from django.db.models import Q, QuerySet

from apps.accounts.models import GroupMapping, Person, ScimDirectory, ScimGroup, ScimGroupMember, ScimUser
from apps.people import provisioning
from apps.people.scim.resources import Group, Member, parse_id

MEMBER_PATH_RE = re.compile(r'members\[value eq "([\w-]+)"\]')


@dataclass(frozen=True)
class GroupStore:
    """Reads and writes the groups of one organisation."""

    directory: ScimDirectory
    includes_members: bool = True

    def get_queryset(self) -> QuerySet[ScimGroup]:
        return ScimGroup.objects.filter(organisation_id=self.directory.organisation_id)

    def match_attribute(self, path: str, value: str) -> Q | None:
        match path:
            case "id":
                return Q(pk=parse_id(value))
            case "displayname":
                return Q(name__iexact=value)
            case "externalid":
                return Q(external_id=value)
            case "members" | "members.value":
                memberships = ScimGroupMember.objects.filter(Q(person_id=parse_id(value)))
                return Q(pk__in=memberships.values("group"))
        return None

    def to_resource(self, group: ScimGroup) -> Group:
        member_ids = sorted(_get_member_ids(group)) if self.includes_members else []
        members = [{"value": str(member_id), "$ref": f"Users/{member_id}"} for member_id in member_ids]
        resource = Group.model_validate({"displayName": group.name, "members": members})
        resource.id = str(group.pk)
        resource.external_id = group.external_id
        resource.meta = scim.Meta(resource_type="Group", created=group.created_at, last_modified=group.updated_at)
        return resource

    def create(self, resource: Group) -> ScimGroup:
        group = ScimGroup(organisation_id=self.directory.organisation_id)
        self.update(group, resource)
        return group

    def update(self, group: ScimGroup, resource: Group) -> None:
        """Store the group, and sync the roles of the members whom the change affects."""
        if not resource.display_name or resource.display_name.isspace():
            raise scim.InvalidValueException(detail="displayName is required.")
        if self.get_queryset().filter(name__iexact=resource.display_name).exclude(pk=group.pk).exists():
            raise scim.UniquenessException(detail="Another group has this displayName.")
        old_role_ids = _get_role_ids(group)
        old_member_ids = _get_member_ids(group)
        member_ids = self._resolve_members(resource)

        group.name = resource.display_name
        group.external_id = resource.external_id
        group.save()
        group.members.filter(person__in=old_member_ids - member_ids).delete()
        _add_members(group, member_ids - old_member_ids)

        role_ids = _get_role_ids(group)
        if role_ids != old_role_ids:  # roles are mapped by name or external ID, so a rename can affect every member
            provisioning.sync_roles(self.directory, old_member_ids | member_ids)
        elif role_ids:
            added_or_removed_ids = old_member_ids ^ member_ids
            provisioning.sync_roles(self.directory, added_or_removed_ids)

    def delete(self, group: ScimGroup) -> None:
        affected_ids = _get_member_ids(group) if _get_role_ids(group) else set()
        group.delete()
        provisioning.sync_roles(self.directory, affected_ids)

    def _resolve_members(self, resource: Group) -> set[UUID]:
        """Return the members' IDs. Deleted and erased users are skipped, so that they cannot block other changes."""
        parsed_ids = {parse_id(member.value) for member in resource.members or []}  # None for a malformed ID
        valid_ids = {member_id for member_id in parsed_ids if member_id is not None}
        people = Person.objects.filter(organisation_id=self.directory.organisation_id, pk__in=valid_ids)
        has_unknown_or_malformed_id = people.count() != len(parsed_ids)
        if has_unknown_or_malformed_id:
            raise scim.InvalidValueException(detail="members: user not found.")
        current_people = people.filter(erased_at=None).exclude(scim_user__is_deleted=True)
        return set(current_people.values_list("pk", flat=True))


def apply_group_patch(resource: Group, patch: scim.PatchOp[Any]) -> None:
    """Apply a PATCH, adding and removing members by their ID alone.

    The library compares every attribute of every member. That is slow for a large group, and misses Entra ID's
    removals, which have a null `$ref`.
    """
    members = {member.value: member for member in resource.members or []}
    for operation in patch.operations or []:
        path = str(operation.path).lower()
        member_match = MEMBER_PATH_RE.fullmatch(path)  # members[value eq "ID"]
        has_member_list = path == "members" and operation.value is not None
        if operation.op == "remove" and member_match:
            members.pop(member_match[1], None)
        elif operation.op == "remove" and has_member_list:
            for member in _parse_members(operation.value):
                members.pop(str(member.value).lower(), None)
        elif operation.op == "add" and has_member_list:
            members |= {member.value: member for member in _parse_members(operation.value)}
        else:  # the library applies any other operation, on `resource` itself
            resource.members = list(members.values())
            single_operation_patch = patch.model_copy(update={"operations": [operation]})
            single_operation_patch.patch(resource)
            members = {member.value: member for member in resource.members or []}
    resource.members = list(members.values())


def _parse_members(value: object) -> list[Member]:
    entries = value if isinstance(value, list) else [value]
    try:
        return [Member.model_validate(entry) for entry in entries]
    except ValueError as error:
        raise scim.InvalidValueException(detail="members: each member must be an object with a value.") from error


def _get_member_ids(group: ScimGroup) -> set[UUID]:
    return set(group.members.values_list("person_id", flat=True))


def _get_role_ids(group: ScimGroup) -> set[UUID]:
    mappings = GroupMapping.objects.filter(organisation_id=group.organisation_id)
    return set(mappings.filter(group__in=[group.name, group.external_id]).values_list("role_id", flat=True))


def _add_members(group: ScimGroup, person_ids: set[UUID]) -> None:
    """Add people to the group, and mark them as managed by the identity provider."""
    organisation_id = group.organisation_id
    members = [ScimGroupMember(organisation_id=organisation_id, group=group, person_id=pk) for pk in person_ids]
    ScimGroupMember.objects.bulk_create(members)
    scim_users = [ScimUser(organisation_id=organisation_id, person_id=pk) for pk in person_ids]
    ScimUser.objects.bulk_create(scim_users, ignore_conflicts=True)  # some may be marked already
