"""Gives roles to the groups of a sign-in service: administrators edit the list, and each sign-in follows it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db import IntegrityError, transaction

from apps.accounts import lifecycle
from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.events import GROUP_MAPPED, GROUP_UNMAPPED, GROUPS_NOT_FOLLOWED, GROUPS_NOT_TOLD
from apps.accounts.grants import gained_by
from apps.accounts.models import GroupMapping, Organisation, Person, Role, RoleHolding
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.exceptions import Refused, Unacceptable

PROVIDER = "oidc"  # an installation has one sign-in service


@transaction.atomic
def add_mapping(organisation: Organisation, *, group: str, role: Role, by: Any) -> GroupMapping | None:
    """Give `role` to whoever is in `group`, from their next sign-in. Raises Unacceptable for one that is there.

    None where somebody else has to agree to it first.
    """
    may(by, ADMINISTER, organisation).or_refuse()
    if role.organisation_id != organisation.pk:
        raise Unacceptable("role: there is no such thing here.", code="unknown_reference", field="role")
    named = group.strip()
    if not named or len(named) > 200:
        raise Unacceptable("group: write its name as the sign-in service does, at most 200 characters.", field="group")
    if GroupMapping.objects.filter(organisation=organisation, provider=PROVIDER, group=named, role=role).exists():
        raise Unacceptable(f"group: {named} already gives {role.name}.", field="group")
    said = {"group": named, "role": str(role.pk)}
    title = f"Give {role.name} to the group {named} of the sign-in service"
    more = Loosening("group.map", organisation, title, said, frozenset(gained_by(role)))
    return None if agreement_needed(more, by=by) else _map(organisation, named, role, by)


def map_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Map the group as somebody else has agreed."""
    may(by, ADMINISTER, by.organisation).or_refuse()
    role = Role.objects.filter(pk=said["role"], organisation_id=by.organisation_id).first()
    if role is None:
        raise Refused("The role is gone. Nothing was changed.")
    _map(by.organisation, said["group"], role, by)


def _map(organisation: Organisation, named: str, role: Role, by: Any) -> GroupMapping:
    try:
        with transaction.atomic():
            mapping = GroupMapping.objects.create(organisation=organisation, provider=PROVIDER, group=named, role=role)
    except IntegrityError as taken:
        raise Unacceptable(f"group: {named} already gives {role.name}.", field="group") from taken
    record(GROUP_MAPPED, role, by=by, role=role.name, group=named)
    return mapping


@transaction.atomic
def remove_mapping(mapping: GroupMapping, *, by: Any) -> None:
    """End a mapping. Where no other group gives the role, whoever had it by a group loses it at once."""
    may(by, ADMINISTER, mapping).or_refuse()
    role = mapping.role
    mapping.delete()
    record(GROUP_UNMAPPED, role, by=by, role=role.name, group=mapping.group)
    if GroupMapping.objects.filter(role=role, provider=PROVIDER).exists():
        return
    for holding in RoleHolding.objects.filter(role=role, source=PROVIDER).select_related("person"):
        _take(holding.person, role, by)


def follow(person: Person, *, groups: frozenset[str] | None) -> None:
    """Give and take the roles that the service's groups stand for; what people gave stays as it is.

    `groups` is None where the service did not tell them: then nothing is given or taken.
    """
    mappings = GroupMapping.objects.filter(organisation=person.organisation_id, provider=PROVIDER)
    if groups is None:
        if mappings.exists():
            record(GROUPS_NOT_TOLD, person, by=SYSTEM, name=person.name)
        return
    wanted = {mapping.role_id: mapping.role for mapping in mappings.select_related("role") if mapping.group in groups}
    given = RoleHolding.objects.filter(person=person, source=PROVIDER).select_related("role")
    for holding in given:
        if holding.role_id not in wanted:
            _take(person, holding.role, SYSTEM)
    for role in wanted.values():
        lifecycle.give_role(person, role, by=SYSTEM, source=PROVIDER)


def named(claim: Any) -> frozenset[str]:
    """Return the groups that a claim lists; a single text is one group, anything else is none."""
    listed = [claim] if isinstance(claim, str) else claim if isinstance(claim, list) else []
    return frozenset(group for group in listed if isinstance(group, str))


def _take(person: Person, role: Role, by: Any) -> None:
    """Take what the service gave; an organisation is never left without an administrator, and that is told."""
    try:
        with transaction.atomic():
            lifecycle.take_role(person, role, by=by, source=PROVIDER)
    except Refused as refusal:
        record(GROUPS_NOT_FOLLOWED, person, by=by, name=person.name, role=role.name, reason=refusal.message)
