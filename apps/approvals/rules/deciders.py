"""Who can decide about a change of production at all: an invitation that nobody has taken up decides nothing."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django.db.models import Q, QuerySet

from apps.accounts.models import Person, Role
from apps.accounts.people.people_picker import People
from apps.accounts.permission_codes import APPROVE, PROPOSE

NOT_CHOSEN = "!"  # how a password's hash begins where there is none


def deciding_roles(organisation_id: Any) -> list[str]:
    """Return the slugs of the roles that may approve, everywhere or in some place."""
    anywhere = Q(rights__contains=[APPROVE]) | Q(grants__rights__contains=[APPROVE])
    rows = Role.objects.filter(anywhere, organisation_id=organisation_id)
    return list(rows.order_by("slug").distinct().values_list("slug", flat=True))


def takes_part(organisation_id: Any) -> QuerySet[Person]:
    """Return who can sign in and may propose or approve somewhere: with one such person there is nobody else to ask."""
    either = Q(roles__rights__overlap=[PROPOSE, APPROVE]) | Q(roles__grants__rights__overlap=[PROPOSE, APPROVE])
    return _here(organisation_id).filter(either).distinct()


def deciders(organisation_id: Any, roles: Iterable[str] | None = None) -> QuerySet[Person]:
    """Return who can sign in and holds one of `roles` (slugs), or any role that may approve somewhere, by name."""
    anywhere = Q(roles__rights__contains=[APPROVE]) | Q(roles__grants__rights__contains=[APPROVE])
    held = anywhere if roles is None else Q(roles__slug__in=list(roles))
    return _here(organisation_id).filter(held).distinct().order_by("name")


def picker(person: Any, of: str) -> People:
    """Return who takes part in the person's organisation, to choose from."""
    rows = Person.objects.filter(pk__in=takes_part(person.organisation_id).values("pk"))
    return People(rows, person)


def _here(organisation_id: Any) -> QuerySet[Person]:
    rows = Person.objects.filter(organisation_id=organisation_id, active=True, user__is_active=True)
    return rows.filter(~Q(user__password__startswith=NOT_CHOSEN) | Q(user__last_login__isnull=False))
