"""Words to the team that say `@engineering-lead` call the people of that role where the chat knows how."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from django.db import transaction

from apps.accounts.models import Role, RoleHolding
from apps.accounts.on_call.schedule import on_call
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.communications import events
from apps.communications.chat.accounts import callable_as
from apps.communications.models import ChatGroup
from apps.communications.outbox.formats import conversing
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.capabilities.chat import CallingByMail

NAMED = re.compile(r"(?<![\w@.])@([a-z][a-z0-9_-]*)")
GROUP = re.compile(r"S[A-Z0-9]{2,40}\Z")  # Slack's id of a user group


def called_in(connection: Connection, text: str) -> list[str]:
    """Return whom a text calls in this chat: a role's group, else its people on call, else all its people."""
    slugs = list(dict.fromkeys(NAMED.findall(text)))
    if not slugs or conversing(connection) is None:
        return []
    groups = groups_of(connection)
    found = [groups[slug] for slug in slugs if slug in groups]
    people = _people(connection.organisation_id, [slug for slug in slugs if slug not in groups])
    return [*found, *sorted(callable_as(connection, people).values())]


def called_by_step(connection_id: Any, text: str) -> list[str]:
    """Return the same for a step of a run, which names its connection."""
    connection = Connection.objects.filter(pk=connection_id).first()
    return called_in(connection, text) if connection else []


def has_groups(connection: Connection) -> bool:
    """Say whether groups can be called in this chat, and not only people by their mail address."""
    provider = conversing(connection)
    return provider is not None and not isinstance(provider, CallingByMail)


def groups_of(connection: Connection) -> dict[str, str]:
    """Return role → group, as administrators named them."""
    return dict(ChatGroup.objects.filter(connection=connection).values_list("role", "group"))


@transaction.atomic
def name_groups(connection: Connection, *, by: Any, groups: Mapping[str, str]) -> dict[str, str]:
    """Say which group of a chat is called for each role; whatever is left out is called by its people.

    Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER).or_refuse()
    given = {role: group.strip() for role, group in groups.items() if group.strip()}
    roles = set(Role.objects.filter(organisation_id=connection.organisation_id).values_list("slug", flat=True))
    for role, group in given.items():
        if role not in roles:
            raise Unacceptable(f"There is no role “{role[:60]}”. Nothing was changed.", field="groups")
        if not has_groups(connection):
            raise Unacceptable(f"No groups can be called in {connection.name}. Nothing was changed.", field="groups")
        if not GROUP.match(group):
            raise Unacceptable(f"“{group[:40]}” is not the id of a group in a chat, such as S0614TZR7.", field="groups")
    Connection.objects.select_for_update(no_key=True).get(pk=connection.pk)
    if groups_of(connection) == given:
        return given
    ChatGroup.objects.filter(connection=connection).delete()
    ChatGroup.objects.bulk_create(
        ChatGroup(organisation_id=connection.organisation_id, connection=connection, role=role, group=group)
        for role, group in given.items()
    )
    named = ", ".join(f"@{role}" for role in sorted(given)) or "no role"
    record(events.GROUPS_NAMED, connection, by=by, roles=named, name=connection.name)
    return given


def _people(organisation_id: Any, slugs: Iterable[str]) -> list[Any]:
    """Return who holds these roles; of a role in which somebody is on call only them."""
    holders: dict[str, list[Any]] = {}
    rows = RoleHolding.objects.filter(organisation_id=organisation_id, role__slug__in=list(slugs), person__active=True)
    for slug, person in rows.values_list("role__slug", "person"):
        holders.setdefault(slug, []).append(person)
    awake = {one.person.pk for one in on_call(organisation_id)} if holders else set()
    return [one for people in holders.values() for one in ([each for each in people if each in awake] or people)]
