"""The JSON of people and roles."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Q, QuerySet, TextField
from django.db.models.functions import Cast
from django.urls import reverse

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.visibility import sees


def person_as_json(person: Person, viewer: Any) -> dict[str, Any]:
    """Return what programs see of a person; the phone number only where `viewer` sees the inside, or their own."""
    told = viewer.pk == person.pk or may_somewhere(viewer, SEE_INTERNAL)
    return {
        "id": str(person.pk),
        "email": person.email,
        "name": person.name,
        "active": person.active,
        "membership": person.membership,
        "roles": sorted(role.slug for role in person.roles.all()),
        "phone": person.phone if told else None,
        "erased": person.erased_at is not None,
        "html_url": settings.BASE_URL + reverse("accounts:person", args=[person.pk]),
    }


def with_people(roles: QuerySet[Role]) -> QuerySet[Role]:
    """Add to the roles of `pages.roles_of` the keys of those who hold them, by name."""
    key = Cast("holdings__person", TextField())
    held = ArrayAgg(key, filter=Q(holdings__person__active=True), order_by="holdings__person__name", default=[])
    return roles.annotate(holder_ids=held)


def role_as_json(role: Any, viewer: Any) -> dict[str, Any]:
    """Return what programs see of a role of `with_people`; places that `viewer` does not see are left out."""
    return {
        "id": str(role.pk),
        "slug": role.slug,
        "name": role.name,
        "duties": role.duties,
        "rights": role.rights,
        "grants": [_grant(grant) for grant in role.given_in if sees(viewer, grant)],
        "people": role.holder_ids,
        "substitutes": [str(one.person_id) for one in role.standing_in],
        "html_url": settings.BASE_URL + reverse("accounts:role", args=[role.slug]),
    }


def _grant(grant: Any) -> dict[str, Any]:
    service = grant.service or grant.environment.service
    environment = grant.environment.name if grant.environment else None
    return {"service": service.slug, "environment": environment, "rights": grant.rights}
