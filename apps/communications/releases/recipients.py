"""Selects who is told about a problem with an environment or one of its releases."""

from __future__ import annotations

from collections.abc import Iterable
from email.utils import parseaddr

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, PROPOSE
from apps.accounts.permissions import can_see, list_roles_with_permission
from apps.deployments.events import DEPLOYMENT_REGISTERED
from apps.deployments.models import Deployment, Environment
from apps.deployments.permissions import may_see_releases
from apps.detection.failed_releases.failed_verifications import filter_events
from apps.detection.failed_releases.rollback_offers import may_roll_back
from apps.notifications.personal_messages import RecipientChannels


def add_fallback_recipients(recipients: list[Person], environment: Environment) -> RecipientChannels:
    """Add recipients until one is reachable and may roll back: first rollback proposers, then administrators."""
    channels = RecipientChannels(recipients, environment, environment.organisation_id)
    for permission in (PROPOSE, ADMINISTER):
        reachable_people = (person for person in channels.people if channels.list_labels(person))
        if any(may_roll_back(person, environment) for person in reachable_people):
            break
        roles = list_roles_with_permission(environment.organisation_id, permission, environment)
        fallback_people = _get_members(environment).filter(roles__slug__in=[role.slug for role in roles])
        people = filter_authorised([*channels.people, *fallback_people], environment)
        channels = RecipientChannels(people, environment, environment.organisation_id)
    return channels


def list_authors(deployment: Deployment) -> list[Person]:
    """Return the member that the deployment's author names, and the members who registered it."""
    members = _get_members(deployment.environment)
    registrations = filter_events(deployment, DEPLOYMENT_REGISTERED)
    registrants = list(members.filter(pk__in=registrations.values("actor")))
    author = _match_author(deployment.author, members)
    return [author, *registrants] if author else registrants


def _match_author(author: str, members: QuerySet[Person]) -> Person | None:
    """Match free text to one member: by email address if it has one, otherwise by the whole name."""
    if not author:
        return None
    _, address = parseaddr(author)
    matches = members.filter(email__iexact=address) if "@" in author else members.filter(name__iexact=author)
    return matches[0] if len(matches) == 1 else None


def _get_members(environment: Environment) -> QuerySet[Person]:
    members = Person.objects.filter(organisation_id=environment.organisation_id, active=True)
    return members.select_related("user", "organisation").order_by("name")


def filter_authorised(people: Iterable[Person], environment: Environment) -> list[Person]:
    """Return those who may see the environment's releases, in order and without duplicates."""
    return [
        person
        for person in dict.fromkeys(people)
        if can_see(person, environment) and may_see_releases(person, environment)
    ]
