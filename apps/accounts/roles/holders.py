"""Everybody who is active, with the roles they hold, as plain values: a company has hundreds of them."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Q

from apps.accounts.models import Person


class Holder(NamedTuple):
    """An active person, and the keys of the roles that they hold, which may be none."""

    pk: UUID
    name: str
    email: str
    phone: str
    user_id: UUID | None
    last_sign_in: datetime | None
    role_ids: list[UUID]

    @property
    def is_reachable(self) -> bool:
        """Whether they can be called, or have been here at least once."""
        return bool(self.phone) or self.last_sign_in is not None


def holders_in(organisation_id: UUID) -> list[Holder]:
    """Return every active person of an organisation, by name. One query."""
    rows = Person.objects.filter(organisation_id=organisation_id, active=True).order_by("name", "pk")
    held = ArrayAgg("holdings__role", filter=Q(holdings__isnull=False), default=[])
    found = rows.values_list("pk", "name", "email", "phone", "user", "user__last_login").annotate(held=held)
    return list(map(Holder._make, found))
