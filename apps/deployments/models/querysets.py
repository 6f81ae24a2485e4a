"""Querysets that several of this app's models share."""

from __future__ import annotations

from typing import Any, Self

from django.db import models

from apps.accounts.permissions import Principal, filter_visible_to


class VisibleQuerySet(models.QuerySet[Any]):
    """Visibility filtering shared by services, environments, deployments and freezes."""

    def visible_to(self, person: Principal) -> Self:
        """Filter to the rows of the person's organisation that they may see."""
        return filter_visible_to(self, person)


class ArchivableQuerySet(VisibleQuerySet):
    """Query helpers for services and environments."""

    def active(self) -> Self:
        """Filter to rows that are not archived. Archiving a service also archives its environments."""
        return self.filter(archived_at=None)

    def archived(self) -> Self:
        """Filter to archived rows."""
        return self.exclude(archived_at=None)
