"""Active people with their role IDs, loaded as plain tuples because an organisation can have hundreds."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Q

from apps.accounts.models import Person


class Holder(NamedTuple):
    """An active person and the IDs of their roles, which may be empty."""

    pk: UUID
    name: str
    email: str
    phone: str
    user_id: UUID | None
    last_sign_in: datetime | None
    role_ids: list[UUID]

    @property
    def is_reachable(self) -> bool:
        """Whether the person has a phone number or has signed in at least once."""
        return bool(self.phone) or self.last_sign_in is not None


def list_holders(organisation_id: UUID) -> list[Holder]:
    """Return the organisation's active people, ordered by name. One query."""
    people = Person.objects.filter(organisation_id=organisation_id, active=True).order_by("name", "pk")
    role_ids = ArrayAgg("role_assignments__role", filter=Q(role_assignments__isnull=False), default=[])
    rows = people.values_list("pk", "name", "email", "phone", "user", "user__last_login").annotate(role_ids=role_ids)
    return [Holder._make(row) for row in rows]
