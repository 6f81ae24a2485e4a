"""Detects and retires the demo accounts, which share a password that is shown on the sign-in page."""

from __future__ import annotations

from typing import NamedTuple

from django.db import connections, transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, TextField, Value
from django.db.models.functions import Concat
from django.utils import timezone

from apps.accounts import grants
from apps.accounts.authentication import sessions
from apps.accounts.events import PERSON_DEACTIVATED, TOKEN_REVOKED
from apps.accounts.models import Organisation, Person, Token
from apps.demo.teams import TEAMS
from apps.deployments.models import Service
from apps.timeline.audit_log import SYSTEM, record_event


def is_demo(database: str = "default") -> bool:
    """Return True if any demo account can sign in. Works before this version's migrations have been applied."""
    return _has_tables(database) and get_seeded_people().using(database).exists()


def get_seeded_people() -> QuerySet[Person]:
    """Return the seeded people who can sign in.

    Both email and name must match, because a user may have tried the CLI with one of the demo's addresses.
    """
    identities = [f"{role}@{team.slug}.example\n{name}" for team in TEAMS for role, name in team.people.items()]
    people = Person.objects.alias(identity=Concat("email", Value("\n"), "name", output_field=TextField()))
    return people.filter(identity__in=identities, active=True, user__is_active=True)


def get_original_people() -> QuerySet[Person]:
    """Return the seeded people that the demo itself created, without later accounts that copy a name and address.

    The demo creates a team's people before its first service.
    """
    earlier_services = Service.objects.filter(
        Q(created_at__lt=OuterRef("created_at")) | Q(created_at__lt=OuterRef("user__date_joined")),
        organisation=OuterRef("organisation"),
    )
    team_slugs = [team.slug for team in TEAMS]
    return get_seeded_people().filter(
        ~Exists(earlier_services), organisation__slug__in=team_slugs, user__email=F("email")
    )


def is_installation(database: str = "default") -> bool:
    """Return True if the database has organisations and is not a demo."""
    return _has_tables(database) and Organisation.objects.using(database).exists() and not is_demo(database)


class RetiredCounts(NamedTuple):
    people: int
    tokens: int


@transaction.atomic
def retire_demo_accounts() -> RetiredCounts:
    """Deactivate the demo accounts and revoke the demo's tokens.

    Unlike `deactivate_person`, this also deactivates the last administrator; the CLI can create another.
    """
    people = list(_get_demo_people().select_related("organisation", "user"))
    demo_token_filter = Q(organisation__slug__in=[team.slug for team in TEAMS]) | Q(person__in=people)
    tokens = list(Token.objects.filter(demo_token_filter, revoked_at=None).select_related("person"))
    for token in tokens:
        token.revoked_at = timezone.now()
        token.save(update_fields=["revoked_at"])
        owner = token.person.name if token.person else "a service"
        record_event(TOKEN_REVOKED, token, by=SYSTEM, name=token.name, owner=owner)
    for person in people:
        person.active = False
        person.save(update_fields=["active"])
        for role in person.roles.all():
            grants.remove_from_role_group(person, role)
        sessions.revoke_if_inactive(person.user)
        record_event(PERSON_DEACTIVATED, person, by=SYSTEM, name=person.name)
    return RetiredCounts(len(people), len(tokens))


def _get_demo_people() -> QuerySet[Person]:
    """Return the demo users' active memberships in any organisation. No real user has an `.example` address."""
    demo_filter = Q()
    for team in TEAMS:
        demo_filter |= Q(user__email__endswith=f"@{team.slug}.example")
    return Person.objects.filter(demo_filter, active=True)


def _has_tables(database: str) -> bool:
    return Person._meta.db_table in connections[database].introspection.table_names()
