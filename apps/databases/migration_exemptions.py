"""Decides for how long a record that a migration was reversed, or was wrongly reported, holds."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db.models import Max
from django.db.models.functions import Greatest

from apps.databases.models import ExemptionKind, SchemaExemption
from apps.deployments.models import Deployment
from apps.deployments.validation import ADDITIVE


def fetch_last_report_time(exemption: SchemaExemption) -> datetime | None:
    """Return the time of the latest report that would contradict the exemption, or None if it is not breaking in any.

    A reversed migration may run again whenever its release is deployed. A wrong report stays wrong, so only that of
    another deployment counts.
    """
    deployments = Deployment.objects.filter(
        environment=exemption.environment_id, migrations__contains=[{"id": exemption.migration}]
    )
    breaking = deployments.exclude(migrations__contains=[{"id": exemption.migration, "kind": ADDITIVE}])
    last_report_time: datetime | None = breaking.aggregate(time=Max("created_at"))["time"]
    if last_report_time and exemption.kind == ExemptionKind.MIGRATION_REVERSED:
        last_report_time = deployments.aggregate(time=Max(Greatest("created_at", "registered_at", "went_live_at")))[
            "time"
        ]
    return last_report_time


def has_lapsed(exemption: SchemaExemption) -> bool:
    """Return whether the exemption's migration has been deployed or reported again since it was requested."""
    if exemption.last_reported_at is None:  # it is not about a migration
        return False
    last_report_time = fetch_last_report_time(exemption)
    return last_report_time is not None and last_report_time > exemption.last_reported_at


def load_migration_exemptions(environment_id: UUID, migration_ids: Collection[str]) -> dict[str, SchemaExemption]:
    """Return the exemptions that hold for these migrations, by migration ID. No query without any IDs."""
    exemptions = SchemaExemption.objects.filter(environment=environment_id, migration__in=migration_ids)
    return {row.migration: row for row in exemptions.order_by("created_at") if not has_lapsed(row)}
