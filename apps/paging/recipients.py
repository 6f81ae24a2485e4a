"""Decides who can be paged for an environment."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, DECLARE
from apps.accounts.permissions import Principal, list_roles_with_permission, may
from apps.deployments.models import Environment
from apps.notifications.channel_health import Channel
from apps.notifications.personal_messages import RecipientChannels
from apps.paging.models import Page, PageLevel
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.people.eligibility import PAGING_PERMISSIONS
from apps.people.on_call import list_on_call
from apps.providers.models import Connection

ON_CALL_LEVELS = (PageLevel.PRIMARY, PageLevel.SECONDARY, PageLevel.MANAGER)
MAX_FALLBACK_RESPONDERS = 3  # a larger team is never paged as a whole


def list_pagers(environment: Environment) -> list[Connection]:
    """Return the environment's own paging connections."""
    links = environment.connections.filter(role=PAGING_ROLE).select_related("connection")
    return [link.connection for link in links]


def list_members(level: PageLevel, environment: Environment) -> list[Person]:
    """Return whom an escalation level pages: the users now on call or, at the last level, the administrators."""
    organisation_id = environment.organisation_id
    if level in ON_CALL_LEVELS:
        return [shift.person for shift in list_on_call(organisation_id) if shift.rotation.duty == level]
    return list(get_people_with_permission(ADMINISTER, environment))


def get_people_with_permission(permission: str, environment: Environment) -> QuerySet[Person]:
    roles = list_roles_with_permission(environment.organisation_id, permission, environment)
    members = Person.objects.filter(organisation_id=environment.organisation_id, active=True)
    return members.filter(roles__slug__in=[role.slug for role in roles]).distinct().order_by("name")


def list_reachable(level: PageLevel, environment: Environment, sender: Person | None = None) -> list[Person]:
    """Return the level's members who would be sent a page.

    A manual page skips its `sender`. If that leaves no administrator, a small team's other responders stand in.
    """
    people = filter_reachable((person for person in list_members(level, environment) if person != sender), environment)
    if people or sender is None or level != PageLevel.ADMINISTRATORS:
        return people
    responders = get_people_with_permission(DECLARE, environment).exclude(pk=sender.pk)
    return filter_reachable(responders, environment) if len(responders) <= MAX_FALLBACK_RESPONDERS else []


def filter_reachable(people: Iterable[Person], environment: Environment) -> list[Person]:
    """Return those who have access and a channel. A failing channel is still tried."""
    return filter_with_channel([person for person in people if has_access(person, environment)], environment)


def filter_with_channel(people: Sequence[Person], environment: Environment) -> list[Person]:
    """Return those who have a channel for pages. The number of queries does not depend on the number of people."""
    channels = RecipientChannels(people, environment, environment.organisation_id)
    return [person for person in people if channels.list_channels(person, with_phone=True)]


def list_channels(person: Person, environment: Environment) -> list[Channel]:
    """Return the personal channels on which the user is paged for the environment."""
    return RecipientChannels([person], environment, environment.organisation_id).list_channels(person, with_phone=True)


def has_access(viewer: Principal, environment: Environment) -> bool:
    """Return whether the viewer may read the internal details of the environment's incidents."""
    return all(may(viewer, permission, environment) for permission in PAGING_PERMISSIONS)


def can_see_page(viewer: Principal, page: Page) -> bool:
    return has_access(viewer, page.environment) and (
        page.incident is None or has_access(viewer, page.incident.environment)
    )
