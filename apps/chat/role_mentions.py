"""Resolves role mentions such as `@engineering-lead` in internal messages to chat mentions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Role, RoleAssignment
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, may
from apps.chat import events
from apps.chat.models import ChatGroup
from apps.core.exceptions import InvalidInputError
from apps.notifications.formats import get_chat_provider
from apps.notifications.people import get_mention_handles
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.capabilities.chat import SupportsMentionByEmail
from rollback_portal.sdk.shared.post_only_chat import PostOnlyChat

ROLE_MENTION_RE = re.compile(r"(?<![\w@.])@([a-z][a-z0-9_-]*)")
GROUP_ID_RE = re.compile(r"S[A-Z0-9]{2,40}\Z")  # Slack user group id


def resolve_mentions(connection: Connection, text: str) -> list[str]:
    """Return the chat mentions for the roles in `text`.

    Each role resolves to its chat group, else to its on-call members, else to all its members.
    """
    slugs = list(dict.fromkeys(ROLE_MENTION_RE.findall(text)))
    if not slugs or get_chat_provider(connection) is None:
        return []
    groups = get_groups(connection)
    group_ids = [groups[slug] for slug in slugs if slug in groups]
    slugs_without_group = [slug for slug in slugs if slug not in groups]
    person_ids = _list_people_to_mention(connection.organisation_id, slugs_without_group)
    person_handles = sorted(get_mention_handles(connection, person_ids).values())
    return group_ids + person_handles


def resolve_step_mentions(connection_id: UUID, text: str) -> list[str]:
    """Resolve role mentions for a run step, which refers to its connection by id."""
    connection = Connection.objects.filter(pk=connection_id).first()
    return resolve_mentions(connection, text) if connection else []


def supports_groups(connection: Connection) -> bool:
    """Return True if the chat can mention groups. Others mention individuals by email address, or no one."""
    provider = get_chat_provider(connection)
    return provider is not None and not isinstance(provider, SupportsMentionByEmail | PostOnlyChat)


def get_groups(connection: Connection) -> dict[str, str]:
    """Return the mapping of role slugs to chat group ids that administrators configured."""
    return dict(ChatGroup.objects.filter(connection=connection).values_list("role", "group"))


@transaction.atomic
def set_groups(connection: Connection, *, by: Principal, groups: Mapping[str, str]) -> dict[str, str]:
    """Replace the mapping of roles to chat groups. Members of omitted roles are mentioned individually.

    Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    cleaned_groups = {role: group.strip() for role, group in groups.items() if group.strip()}
    roles = set(Role.objects.filter(organisation_id=connection.organisation_id).values_list("slug", flat=True))
    for role, group in cleaned_groups.items():
        if role not in roles:
            raise InvalidInputError(f"Role “{role[:60]}” not found. Nothing was changed.", field="groups")
        if not supports_groups(connection):
            raise InvalidInputError(
                f"{connection.name} does not support group mentions. Nothing was changed.", field="groups"
            )
        if not GROUP_ID_RE.match(group):
            raise InvalidInputError(
                f"Invalid group ID “{group[:40]}”: expected an ID such as S0614TZR7.", field="groups"
            )
    # Lock the connection to serialise concurrent replacements.
    Connection.objects.select_for_update(no_key=True).get(pk=connection.pk)
    if get_groups(connection) == cleaned_groups:
        return cleaned_groups
    ChatGroup.objects.filter(connection=connection).delete()
    ChatGroup.objects.bulk_create(
        ChatGroup(organisation_id=connection.organisation_id, connection=connection, role=role, group=group)
        for role, group in cleaned_groups.items()
    )
    roles_text = ", ".join(f"@{role}" for role in sorted(cleaned_groups)) or "no roles"
    record_event(events.CHAT_GROUPS_SET, connection, by=by, roles=roles_text, name=connection.name)
    return cleaned_groups


def _list_people_to_mention(organisation_id: UUID, slugs: Iterable[str]) -> list[UUID]:
    """Return the ids of the roles' holders. If any holders of a role are on call, return only those."""
    holder_ids_by_role: dict[str, list[UUID]] = {}
    assignments = RoleAssignment.objects.filter(
        organisation_id=organisation_id, role__slug__in=list(slugs), person__active=True
    )
    for slug, person_id in assignments.values_list("role__slug", "person"):
        holder_ids_by_role.setdefault(slug, []).append(person_id)
    on_call_ids = {duty.person.pk for duty in list_on_call(organisation_id)} if holder_ids_by_role else set()
    person_ids = []
    for holder_ids in holder_ids_by_role.values():
        on_call_holder_ids = [holder_id for holder_id in holder_ids if holder_id in on_call_ids]
        person_ids += on_call_holder_ids or holder_ids
    return person_ids
