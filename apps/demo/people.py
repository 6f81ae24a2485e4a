"""Whom the demo has made: people with one password that every visitor was shown."""

from __future__ import annotations

from django.db import connections, transaction
from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.accounts import grants, sessions
from apps.accounts.events import PERSON_DEACTIVATED, TOKEN_REVOKED
from apps.accounts.models import Organisation, Person, Token
from apps.demo.world import TEAMS
from apps.timeline.audit_log import SYSTEM, record


def is_demo(database: str = "default") -> bool:
    """Return whether people whom a demo has made can sign in, also before the tables are of this version.

    Address and name have to be the demo's: somebody may have tried the command line with one of its addresses.
    """
    theirs = Q()
    for team in TEAMS:
        for role, name in team.people.items():
            theirs |= Q(email=f"{role}@{team.slug}.example", name=name)
    people = Person.objects.using(database).filter(theirs, active=True, user__is_active=True)
    return _has_tables(database) and people.exists()


def is_installation(database: str = "default") -> bool:
    """Return whether people have set up organisations here, and no demo has."""
    return _has_tables(database) and Organisation.objects.using(database).exists() and not is_demo(database)


@transaction.atomic
def retire() -> tuple[int, int]:
    """Let nothing that the demo has shown or made open anything. Returns how many people and tokens ended.

    The last administrator goes as well, whom `deactivate_person` would keep: the command line can name another.
    """
    people = list(_accounts_shown().select_related("organisation", "user"))
    made = Q(organisation__slug__in=[team.slug for team in TEAMS]) | Q(person__in=people)
    tokens = list(Token.objects.filter(made, revoked_at=None).select_related("person"))
    for token in tokens:
        token.revoked_at = timezone.now()
        token.save(update_fields=["revoked_at"])
        owner = token.person.name if token.person else "a service"
        record(TOKEN_REVOKED, token, by=SYSTEM, name=token.name, owner=owner)
    for person in people:
        person.active = False
        person.save(update_fields=["active"])
        for role in person.roles.all():
            grants.withdraw(person, role)
        sessions.end_access(person.user)
        record(PERSON_DEACTIVATED, person, by=SYSTEM, name=person.name)
    return len(people), len(tokens)


def _accounts_shown() -> QuerySet[Person]:
    """Return as whom the demo's accounts can act, in every organisation. Their domains are nobody's (RFC 2606)."""
    theirs = Q()
    for team in TEAMS:
        theirs |= Q(user__email__endswith=f"@{team.slug}.example")
    return Person.objects.filter(theirs, active=True)


def _has_tables(database: str) -> bool:
    return Person._meta.db_table in connections[database].introspection.table_names()
