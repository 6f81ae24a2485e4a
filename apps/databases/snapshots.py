"""Stores each distinct schema once, compares snapshots, and deletes those that nothing needs."""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models.functions import Now

from apps.databases.models import SchemaComparison, SchemaSnapshot
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot, InvalidSnapshotError
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair
from rollback_portal.sdk.shared.catalogue.repair_sql import ColumnRepair
from rollback_portal.sdk.shared.catalogue.repairs import add_repairs
from rollback_portal.stored_json import parse_stored

RULES_VERSION = 4  # increase it when the comparison changes, so that the next read replaces the stored results
GRACE_PERIOD = timedelta(hours=1)  # another worker may be about to refer to a snapshot that it has just stored
UNREADABLE_SNAPSHOT = SchemaChange(
    "snapshot", "snapshot_unreadable", Severity.UNKNOWN, "The target's snapshot is in a format that cannot be read."
)


def store_snapshot(organisation_id: UUID, catalogue: CatalogueSnapshot) -> UUID:
    """Return the ID of the catalogue's snapshot, storing it unless the organisation already has it."""
    snapshots = SchemaSnapshot.objects.filter(organisation_id=organisation_id, fingerprint=catalogue.fingerprint)
    updated_count = snapshots.update(last_seen_at=Now())
    if not updated_count:
        snapshot = SchemaSnapshot(
            organisation_id=organisation_id,
            fingerprint=catalogue.fingerprint,
            content=zlib.compress(catalogue.to_json().encode()),
            last_seen_at=Now(),
        )
        SchemaSnapshot.objects.bulk_create([snapshot], ignore_conflicts=True)
    return snapshots.values_list("pk", flat=True).get()


def store_comparisons(
    organisation_id: UUID, earlier_ids: Iterable[UUID], present_id: UUID, present: CatalogueSnapshot
) -> None:
    """Compare each earlier snapshot with the present one, unless that comparison is already stored."""
    stored = SchemaComparison.objects.filter(present=present_id, rules_version__gte=RULES_VERSION)
    compared_ids = stored.values_list("earlier", flat=True)
    for earlier_id in set(earlier_ids) - set(compared_ids):
        changes = list_changes(earlier_id, present)
        comparison = SchemaComparison(
            organisation_id=organisation_id,
            earlier_id=earlier_id,
            present_id=present_id,
            rules_version=RULES_VERSION,
            changes=[asdict(change) for change in changes if change.severity != Severity.COMPATIBLE],
        )
        SchemaComparison.objects.bulk_create(
            [comparison],
            update_conflicts=True,
            unique_fields=["earlier", "present"],
            update_fields=["changes", "rules_version"],
        )


def load_snapshot(snapshot_id: UUID) -> CatalogueSnapshot | None:
    """Return a stored snapshot, or None if another version stored it in an unknown format."""
    content = SchemaSnapshot.objects.values_list("content", flat=True).get(pk=snapshot_id)
    try:
        return CatalogueSnapshot.from_json(zlib.decompress(content))
    except InvalidSnapshotError:
        return None


def list_changes(earlier_id: UUID, present: CatalogueSnapshot) -> list[SchemaChange]:
    """Return all changes from a stored snapshot to the present schema, worst first."""
    earlier = load_snapshot(earlier_id)
    if earlier is None:
        return [UNREADABLE_SNAPSHOT]
    return add_repairs(compare_catalogues(earlier, present), earlier, present)


def parse_change(record: Mapping[str, Any]) -> SchemaChange:
    """Parse an entry of `SchemaComparison.changes`."""
    severity = Severity(record["severity"])
    repair = parse_stored(ColumnRepair, record["repair"]) if record.get("repair") else None
    history_repair = HistoryRepair.from_json(record["history_repair"]) if record.get("history_repair") else None
    affected_keys = tuple(record["affected_keys"])
    return SchemaChange(
        record["key"], record["code"], severity, record["message"], affected_keys, repair, history_repair
    )


def delete_unused(organisation_id: UUID) -> None:
    """Delete the schema snapshots that are no longer needed, and the comparisons that lead up to them."""
    # `sources` are the database connections whose current schema is this snapshot.
    outdated_snapshots = SchemaSnapshot.objects.filter(
        organisation_id=organisation_id, last_seen_at__lt=Now() - GRACE_PERIOD, sources=None
    )
    SchemaComparison.objects.filter(present__in=outdated_snapshots).delete()
    # Keep a snapshot that is, or may become, the record of the schema that a past release ran on (its baseline).
    outdated_snapshots.filter(baselines=None, candidate_baselines=None, point_catalogues=None).only("pk").delete()
