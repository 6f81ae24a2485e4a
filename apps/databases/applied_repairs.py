"""Tracks which offered repairs are in effect, by comparing consecutive reads. It does not matter who ran the SQL."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import asdict, dataclass, replace
from typing import Any, Self
from uuid import UUID

from django.db.models import Q

from apps.databases.baselines import list_snapshot_ids
from apps.databases.models import SchemaBaseline, SchemaComparison
from apps.databases.snapshots import load_snapshot, parse_change
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair
from rollback_portal.sdk.shared.catalogue.repair_sql import ColumnRepair
from rollback_portal.stored_json import parse_stored


@dataclass(frozen=True)
class AppliedRepair:
    """An entry of `SchemaSource.applied_repairs`.

    `target_snapshot_ids` belong to the releases that needed the repair, and `newer_snapshot_ids` to those that have
    the history entries that it removed.
    """

    repair: ColumnRepair | HistoryRepair
    target_snapshot_ids: frozenset[UUID]
    newer_snapshot_ids: frozenset[UUID] = frozenset()

    @classmethod
    def from_json(cls, record: Mapping[str, Any]) -> Self:
        return cls(
            parse_stored(ColumnRepair, record["column"])
            if "column" in record
            else HistoryRepair.from_json(record["history"]),
            frozenset(map(UUID, record["target_snapshot_ids"])),
            frozenset(map(UUID, record["newer_snapshot_ids"])),
        )

    def is_obsolete_in(self, snapshot_id: UUID | None) -> bool:
        """Return whether the snapshot is the target's own. Earlier versions recorded a restore as a repair."""
        return isinstance(self.repair, ColumnRepair) and snapshot_id in self.target_snapshot_ids

    def as_json(self) -> dict[str, object]:
        return {
            "column" if isinstance(self.repair, ColumnRepair) else "history": asdict(self.repair),
            "target_snapshot_ids": sorted(map(str, self.target_snapshot_ids)),
            "newer_snapshot_ids": sorted(map(str, self.newer_snapshot_ids)),
        }


def track_repairs(
    records: list[Any], previous_id: UUID, present: CatalogueSnapshot, baseline_ids: Set[UUID]
) -> list[Any]:
    """Return `SchemaSource.applied_repairs` after the schema has changed from the snapshot `previous_id`.

    `baseline_ids` are the snapshots of the releases that are still compared.
    """
    offers = _list_offers(previous_id, baseline_ids)
    offers = {repair: target_ids for repair, target_ids in offers.items() if _is_in_effect(repair, present)}
    previous = load_snapshot(previous_id) if offers or records else None
    if previous is None:
        return records
    repaired_keys = {repair.key for repair in offers}
    migrated_keys = _find_advanced_histories(previous, present) - repaired_keys
    all_keys = {*previous.objects, *present.objects}
    changed_keys = {key for key in all_keys - repaired_keys if previous.objects.get(key) != present.objects.get(key)}

    existing = [AppliedRepair.from_json(record) for record in records]
    tracked = []
    for applied in existing:
        repair, target_ids = applied.repair, applied.target_snapshot_ids & baseline_ids
        if not target_ids or _is_in_effect(repair, present) is False or repair.key in migrated_keys:
            continue
        if isinstance(repair, HistoryRepair) and changed_keys and _matches_target(present, target_ids, all_keys):
            continue  # the migrations have since been reversed by hand
        tracked.append(applied)

    for repair, target_ids in offers.items():
        if isinstance(repair, ColumnRepair):
            if not migrated_keys:  # an ordinary migration can also make a column optional
                tracked.append(AppliedRepair(repair, target_ids))
        elif _matches_target(present, target_ids, changed_keys):
            continue  # a down migration
        elif reset := _build_reset(_extend_reset(repair, existing), target_ids, baseline_ids):
            tracked.append(reset)
    return [applied.as_json() for applied in tracked if not _is_restored(present, applied, changed_keys)]


def filter_in_effect(records: list[Any], restored: CatalogueSnapshot) -> list[Any]:
    """Return `SchemaSource.applied_repairs` after a restore, which repairs nothing but can remove a repair."""
    return [record for record in records if _is_in_effect(AppliedRepair.from_json(record).repair, restored)]


def _is_restored(present: CatalogueSnapshot, applied: AppliedRepair, changed_keys: Set[str]) -> bool:
    """Return whether the database has a target's own schema and history again, which leaves nothing to undo.

    A restore can leave newer objects behind. Unlike a repair, it also brings back objects that had no repair.
    """
    if isinstance(applied.repair, HistoryRepair):  # after a data migration, the reset alone gives the target's schema
        return False
    return any(
        target is not None
        and target.histories == present.histories
        and (target.objects.keys() == present.objects.keys() or not changed_keys.isdisjoint(target.objects))
        and all(present.objects.get(key) == stored for key, stored in target.objects.items())
        for target in map(load_snapshot, applied.target_snapshot_ids)
    )


def _list_offers(snapshot_id: UUID, baseline_ids: Set[UUID]) -> dict[ColumnRepair | HistoryRepair, frozenset[UUID]]:
    """Return the repairs that were offered while the snapshot was the present schema, with their targets' snapshots."""
    offers: defaultdict[ColumnRepair | HistoryRepair, frozenset[UUID]] = defaultdict(frozenset)
    for comparison in SchemaComparison.objects.filter(present=snapshot_id, earlier__in=baseline_ids):
        for change in map(parse_change, comparison.changes):
            if change.history_repair:
                offers[change.history_repair] |= {comparison.earlier_id}
            elif change.repair and not change.repair.obstacle:
                offers[change.repair] |= {comparison.earlier_id}
    return offers


def _is_in_effect(repair: ColumnRepair | HistoryRepair, present: CatalogueSnapshot) -> bool | None:
    """Return whether the database is as the repair leaves it, or None if its history table cannot be read."""
    if isinstance(repair, ColumnRepair):
        column = present.objects.get(repair.key)
        if column is None:
            return False
        return "default" in column.attributes if repair.default else not column.attributes.get("not_null")
    history = next((history for history in present.histories if history.key == repair.key), None)
    if history is None:
        return False
    if history.entries is None:
        return None
    if repair.target_heads:
        return history.entries == repair.target_heads
    return set(repair.entries).isdisjoint(history.entries)


def _find_advanced_histories(previous: CatalogueSnapshot, present: CatalogueSnapshot) -> set[str]:
    """Return the keys of the histories with a new entry that has not failed."""
    old_entries = {history.key: history.entries for history in previous.histories if history.entries is not None}
    return {
        history.key
        for history in present.histories
        if history.key in old_entries
        if set(history.entries or ()).difference(old_entries[history.key], history.failed or ())
    }


def _matches_target(present: CatalogueSnapshot, target_ids: Set[UUID], keys: Collection[str]) -> bool:
    """Return whether there are such objects, and all are as in one target's snapshot."""
    return bool(keys) and any(
        target is not None and all(present.objects.get(key) == target.objects.get(key) for key in keys)
        for target in map(load_snapshot, target_ids)
    )


def _extend_reset(repair: HistoryRepair, existing: Iterable[AppliedRepair]) -> HistoryRepair:
    """Combine consecutive resets of the same heads, so that one undo restores the original ones."""
    for applied in existing:
        if repair.target_heads and isinstance(applied.repair, HistoryRepair) and applied.repair.key == repair.key:
            return replace(repair, entries=applied.repair.entries)
    return repair


def _build_reset(repair: HistoryRepair, target_ids: frozenset[UUID], baseline_ids: Set[UUID]) -> AppliedRepair | None:
    """Find the releases that have the removed entries. Return None if the history has in fact moved forward."""
    removed_entries = set(repair.removed_entries)
    if not removed_entries:
        return None
    newer_ids = set()
    for snapshot_id in baseline_ids - target_ids:
        snapshot = load_snapshot(snapshot_id)
        histories = snapshot.histories if snapshot else ()
        if any(history.key == repair.key and removed_entries & set(history.entries or ()) for history in histories):
            newer_ids.add(snapshot_id)
    # Heads have no order of their own, so use that of the releases.
    ids = newer_ids | target_ids
    first = SchemaBaseline.objects.filter(Q(snapshot__in=ids) | Q(candidate__in=ids)).order_by("taken_at").first()
    if first and next(pk for pk in list_snapshot_ids(first) if pk in ids) in newer_ids:
        return None
    return AppliedRepair(repair, target_ids, frozenset(newer_ids))
