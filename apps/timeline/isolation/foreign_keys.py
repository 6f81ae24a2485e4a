"""Tenant isolation by composite foreign keys: no row can reference a row of another organisation.

Django does not support foreign keys to composite keys, so the fields remain single-column references in Django and the
migration operation `AddTenantConstraints` creates the composite constraints in SQL.
"""

from __future__ import annotations

from typing import Any

from django.db import models
from django.db.models.expressions import Col
from django.utils.functional import cached_property

from apps.core.ids import new_id


class CachedColumnForeignKey(models.ForeignKey):
    """A foreign key that returns the same `Col` object every time, as Django's other fields do.

    Django compares each ordering expression with every selected column. The first comparison of a `Col` costs 0.1 ms.
    """

    def get_col(self, alias: str, output_field: models.Field | None = None) -> Col:
        """Reuse one `Col` for the model's own table, because Django's first comparison of each new `Col` is slow."""
        if output_field is None and alias == self.model._meta.db_table:
            return self._cached_column
        return super().get_col(alias, output_field)

    @cached_property
    def _cached_column(self) -> Col:
        return super().get_col(self.model._meta.db_table)

    def deconstruct(self) -> Any:
        """Deconstruct as a plain ForeignKey, which is all it is to the database."""
        name, path, args, kwargs = super().deconstruct()
        if type(self) is CachedColumnForeignKey:  # subclasses keep their own path
            path = "django.db.models.ForeignKey"
        return name, path, args, kwargs


class TenantForeignKey(CachedColumnForeignKey):
    """A foreign key to a row of the same organisation, enforced on (organisation_id, column)."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        kwargs.setdefault("db_constraint", False)
        kwargs.setdefault("on_delete", models.PROTECT)
        super().__init__(*args, **kwargs)


class TenantOneToOneField(CachedColumnForeignKey, models.OneToOneField):
    """The one-to-one variant of `TenantForeignKey`, for example one switch per environment."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        kwargs.setdefault("db_constraint", False)
        kwargs.setdefault("on_delete", models.PROTECT)
        super().__init__(*args, **kwargs)


class OrganisationRow(models.Model):
    """Abstract base of all tenant-scoped models: a UUID primary key and the owning organisation."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    # The unique index on (organisation_id, id) already starts with this column, so a second index is redundant.
    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="+", db_index=False
    )

    class Meta:
        abstract = True


class FrequentRow(OrganisationRow):
    """Abstract base of rows written by every step of a run. The parent row guarantees the organisation.

    There is no foreign key constraint to the organisation: the check could never fail, and it would lock a row that all
    other writers lock too.
    """

    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="+", db_index=False, db_constraint=False
    )

    class Meta:
        abstract = True
