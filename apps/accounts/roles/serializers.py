"""JSON representations of people and roles."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Q, QuerySet, TextField
from django.db.models.functions import Cast
from django.urls import reverse

from apps.accounts.actors import Principal
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.visibility import can_see


def person_as_json(person: Person, viewer: Principal) -> dict[str, Any]:
    """Serialize a person. The phone number is included only for the person and for viewers with SEE_INTERNAL."""
    show_phone = viewer.pk == person.pk or may_in_any_scope(viewer, SEE_INTERNAL)
    return {
        "id": str(person.pk),
        "email": person.email,
        "name": person.name,
        "active": person.active,
        "membership": person.membership,
        "roles": sorted(role.slug for role in person.roles.all()),
        "phone": person.phone if show_phone else None,
        "erased": person.erased_at is not None,
        "html_url": settings.BASE_URL + reverse("accounts:person", args=[person.pk]),
    }


def annotate_holder_ids(roles: QuerySet[Role]) -> QuerySet[Role]:
    """Annotate roles from `pages.get_roles` with `holder_ids`, the active holders ordered by name."""
    person_id = Cast("assignments__person", TextField())
    holder_ids = ArrayAgg(
        person_id, filter=Q(assignments__person__active=True), order_by="assignments__person__name", default=[]
    )
    return roles.annotate(holder_ids=holder_ids)


def role_as_json(role: Any, viewer: Principal) -> dict[str, Any]:
    """Serialize a role from `annotate_holder_ids`, omitting grants in scopes that `viewer` cannot see."""
    return {
        "id": str(role.pk),
        "slug": role.slug,
        "name": role.name,
        "duties": role.duties,
        "rights": role.permission_codes,
        "grants": [_serialize_grant(grant) for grant in role.prefetched_grants if can_see(viewer, grant)],
        "people": role.holder_ids,
        "substitutes": [str(substitute.person_id) for substitute in role.prefetched_substitutes],
        "html_url": settings.BASE_URL + reverse("accounts:role", args=[role.slug]),
    }


def _serialize_grant(grant: Any) -> dict[str, Any]:
    service = grant.service or grant.environment.service
    environment = grant.environment.name if grant.environment else None
    return {"service": service.slug, "environment": environment, "rights": grant.permission_codes}
