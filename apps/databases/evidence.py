"""What the stored snapshots show about rollback targets. Calls no provider, and does not depend on the time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import partial
from typing import Any
from uuid import UUID

from django.db.models import F, FilteredRelation, QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.databases.applied_repairs import AppliedRepair
from apps.databases.baselines import list_snapshot_ids
from apps.databases.models import (
    BaselineStatus,
    ExemptionKind,
    SchemaBaseline,
    SchemaComparison,
    SchemaExemption,
    SchemaSource,
)
from apps.databases.snapshots import parse_change
from apps.databases.sources import filter_bindings, get_database_key, get_engines, list_catalogue_providers
from apps.deployments.models import Deployment
from apps.health.models import Condition, ConditionKind
from apps.providers.models import Connection
from apps.releases.identity import has_same_code
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.sdk.capabilities.catalogue import HISTORY_KEY_PREFIX
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity
from rollback_portal.sdk.shared.catalogue.histories import describe_reset
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair


class Gap(StrEnum):
    """Why the snapshots cannot prove that a target is compatible."""

    UNREACHABLE = "unreachable"
    READ_FAILED = "read_failed"
    DEPLOYING = "deploying"
    NOT_READ = "not_read"
    NO_BASELINE = "no_baseline"
    LATE_BASELINE = "late_baseline"
    OUTDATED = "outdated"
    UNREADABLE = "unreadable"

    def describe(self, version: str) -> str:
        """Return the reason as a sentence."""
        return {
            Gap.UNREACHABLE: "The database is unreachable or refuses connections.",
            Gap.READ_FAILED: "The latest read of the database schema failed, so it may have changed.",
            Gap.DEPLOYING: "The database schema has not been read since the deploy gate passed a release.",
            Gap.NOT_READ: "The database schema has not been read yet.",
            Gap.NO_BASELINE: f"There is no snapshot of the schema that {version} was released with.",
            Gap.LATE_BASELINE: f"The schema snapshot of {version} was taken late, or before it was healthy.",
            Gap.OUTDATED: "The database schema has not been read since the latest release.",
            Gap.UNREADABLE: "Part of the database could not be read.",
        }[self]


@dataclass(frozen=True)
class Database:
    """A database of an environment. `source` is None until the first read is queued."""

    key: str
    connection: Connection
    source: SchemaSource | None
    hosted_name: str
    engine: DatabaseEngine | None

    @property
    def name(self) -> str:
        return self.hosted_name or self.connection.name

    def mirrors(self, other: Database) -> bool:
        """Return whether they appear to be one database, read both through its host and through a connection."""
        is_other_route = bool(self.hosted_name) != bool(other.hosted_name)
        return is_other_route and self.snapshot_id is not None and self.snapshot_id == other.snapshot_id

    @property
    def snapshot_id(self) -> UUID | None:
        """The present schema, unless it was read from a database that the connection no longer points to."""
        return self.source.snapshot_id if self.source and self.source.database_key == self.key else None

    @property
    def read_at(self) -> datetime | None:
        """When the present schema was read."""
        return self.source.read_at if self.source and self.snapshot_id else None

    @property
    def applied_repairs(self) -> list[AppliedRepair]:
        """The repairs that were in effect at the last read."""
        records = self.source.applied_repairs if self.source and self.snapshot_id else []
        return [row for row in map(AppliedRepair.from_json, records) if not row.is_obsolete_in(self.snapshot_id)]

    @property
    def error(self) -> str:
        """Why the latest read failed, or ""."""
        return self.source.error if self.source else ""

    @property
    def gap(self) -> Gap | None:
        """Why the stored schema may not be the present one, whatever the target."""
        if self.source is None:
            return Gap.NOT_READ
        if self.source.error:
            return Gap.UNREACHABLE if self.source.is_unreachable else Gap.READ_FAILED
        if self.read_at is None:
            return Gap.NOT_READ
        return Gap.DEPLOYING if self.source.was_read_before_gate else None


@dataclass(frozen=True)
class AssessedChange:
    """A change since the target, and the exemption that makes it harmless, if there is one."""

    change: SchemaChange
    exemption: SchemaExemption | None = None

    @property
    def is_about_history(self) -> bool:
        """Whether it concerns a migration tool's history table."""
        return self.change.key.startswith(HISTORY_KEY_PREFIX)

    @property
    def may_break(self) -> bool:
        """Whether it may break the target, in spite of any exemption."""
        return self.change.severity == Severity.MAY_BREAK and self.exemption is None

    @property
    def is_unknown(self) -> bool:
        """Whether its evidence could not be read, and no exemption makes that irrelevant."""
        return self.change.severity == Severity.UNKNOWN and self.exemption is None


@dataclass(frozen=True)
class CatalogueEvidence:
    """The changes in all of an environment's databases since one target. With a `gap`, there may be others."""

    databases: tuple[Database, ...]
    changes: tuple[AssessedChange, ...] = ()
    gap: Gap | None = None
    is_repaired: bool = False  # a repair that the target needed is in effect

    @property
    def read_at(self) -> datetime | None:
        """When the least recently read database was read, or None if none has been."""
        return min((database.read_at for database in self.databases if database.read_at), default=None)

    @property
    def failing_database(self) -> Database | None:
        """A database whose latest read failed."""
        return next((database for database in self.databases if database.error), None)

    def describe_gap(self, version: str) -> str:
        """Return why there may be other changes, or "" if there are none."""
        if self.gap is Gap.UNREADABLE:
            return next(assessed.change.message for assessed in self.changes if assessed.is_unknown)
        return self.gap.describe(version) if self.gap else ""


@dataclass(frozen=True)
class DatabaseChanges:
    """The result for one target and one database."""

    changes: Sequence[SchemaChange] = ()
    gap: Gap | None = None
    is_repaired: bool = False


def list_databases(environment_id: UUID) -> list[Database]:
    """Return the environment's databases. Of two connections to one database, the last one read represents it."""
    return group_databases([environment_id]).get(environment_id, [])


def group_databases(environment_ids: list[UUID]) -> dict[UUID, list[Database]]:
    """Like `list_databases`, by environment ID. One query."""
    connections = defaultdict(list)
    for row in _fetch_connections(environment_ids, slugs=list_catalogue_providers()):
        connections[row.used_in].append(row)
    return {environment_id: _build_databases(rows) for environment_id, rows in connections.items()}


def _build_databases(connections: Sequence[Connection]) -> list[Database]:
    sources = {(row.pk, source.hosted_name): source for row in connections if (source := getattr(row, "source", None))}
    databases: dict[str, Database] = {}
    for connection in dict.fromkeys(connections):
        for name, engine in get_engines(connection).items():
            key = get_database_key(connection, name)
            database = Database(key, connection, sources.get((connection.pk, name)), name, engine)
            if key not in databases or _was_read_later(database, databases[key]):
                databases[key] = database
    return list(databases.values())


@compiled_query
def _fetch_connections(environment_ids: list[UUID], *, slugs: tuple[str, ...]) -> QuerySet[Any]:
    bindings = filter_bindings(slugs).filter(match_ids("environment", environment_ids))
    return (
        Connection.objects.filter(uses__in=bindings)  # type: ignore[misc]
        .annotate(used_in=F("uses__environment"))
        .annotate(source=FilteredRelation("schema_sources"))  # one row for each source, which saves a query
        .select_related("runner", "source")  # django-stubs does not know filtered relations
        .order_by("uses__role")
    )


def load_evidence(targets: Sequence[Deployment], replaced: Deployment) -> dict[UUID, CatalogueEvidence]:
    """Return the schema changes since each rollback target, by target ID, or {} if there is no readable database.

    One query without a database. Otherwise the number of queries does not depend on the number of targets.
    """
    databases = tuple(list_databases(replaced.environment_id))
    if not databases:
        return {}
    results_by_database = [_compare_targets(database, targets, replaced) for database in databases]
    exemptions = SchemaExemption.objects.filter(environment=replaced.environment_id).select_related("deployment")
    exemptions = exemptions.order_by("created_at")
    evidence = {}
    for target in targets:
        results = [database_results[target.pk] for database_results in results_by_database]
        changes = _assess_changes(results, _filter_applicable(exemptions, target))
        # A gap is a reason why the list of changes may be incomplete. Only the first is reported.
        gaps = [database.gap for database in databases if database.gap]
        gaps += _list_baseline_gaps(dict(zip(databases, results, strict=True)))
        if any(assessed.is_unknown for assessed in changes):
            gaps.append(Gap.UNREADABLE)
        first_gap = gaps[0] if gaps else None
        evidence[target.pk] = CatalogueEvidence(
            databases, changes, first_gap, any(result.is_repaired for result in results)
        )
    return evidence


def assess_changes(changes: Sequence[SchemaChange], target: Deployment) -> tuple[AssessedChange, ...]:
    """Apply the target's exemptions to changes in any schema, such as a restore point's."""
    exemptions = SchemaExemption.objects.filter(environment=target.environment_id).select_related("deployment")
    return _assess_changes([DatabaseChanges(changes)], _filter_applicable(exemptions, target))


def _list_baseline_gaps(results: dict[Database, DatabaseChanges]) -> list[Gap]:
    """Return the results' gaps. A second route to a database lacks the older baselines, and does not need them."""
    conclusive = [database for database, result in results.items() if result.gap is None]
    return [
        result.gap for database, result in results.items() if result.gap and not any(map(database.mirrors, conclusive))
    ]


def _was_read_later(database: Database, other: Database) -> bool:
    return database.read_at is not None and (other.read_at is None or database.read_at > other.read_at)


def _load_changes_by_snapshot(
    database: Database, baselines: Iterable[SchemaBaseline | None]
) -> dict[UUID, list[SchemaChange]]:
    """Load the stored differences between each of the baselines' snapshots and the database's present schema."""
    snapshot_ids: set[UUID] = set()
    for baseline in baselines:
        if baseline:
            snapshot_ids.update(list_snapshot_ids(baseline))
    comparisons = SchemaComparison.objects.filter(present=database.snapshot_id, earlier__in=snapshot_ids)
    changes_by_snapshot = {}
    for comparison in comparisons:
        changes_by_snapshot[comparison.earlier_id] = [parse_change(record) for record in comparison.changes]
    return changes_by_snapshot


def _compare_targets(
    database: Database, targets: Sequence[Deployment], replaced: Deployment
) -> dict[UUID, DatabaseChanges]:
    """Return the database's schema changes since each rollback target was live, by target ID.

    `replaced` is the release to roll back from. A baseline is the schema that was recorded while a release was live.
    """
    if database.read_at is None:  # the portal has never read this database's schema
        return {target.pk: DatabaseChanges(gap=Gap.NOT_READ) for target in targets}
    stored = SchemaBaseline.objects.filter(environment=replaced.environment_id, database_key=database.key)
    baselines = list(stored.select_related("live_period__deployment").order_by("taken_at"))
    baselines_by_target = {target.pk: select_baseline(baselines, target) for target in targets}
    changes_by_snapshot = _load_changes_by_snapshot(database, baselines_by_target.values())

    is_read_up_to_date = _is_read_up_to_date(database.read_at, baselines, replaced)
    compare = partial(_compare_baseline, is_read_up_to_date=is_read_up_to_date)
    return {
        target_id: compare(baseline, database, changes_by_snapshot, is_live=target_id == replaced.pk)
        for target_id, baseline in baselines_by_target.items()
    }


def select_baseline(baselines: Iterable[SchemaBaseline], target: Deployment) -> SchemaBaseline | None:
    """Return the earliest baseline of the target's code. A later one may have been taken on a newer schema."""
    usable = (baseline for baseline in baselines if baseline.status != BaselineStatus.SUPERSEDED)
    return next((baseline for baseline in usable if has_same_code(baseline.live_period.deployment, target)), None)


def _is_read_up_to_date(read_at: datetime, baselines: Iterable[SchemaBaseline], replaced: Deployment) -> bool:
    """Return whether the schema was read late enough to include the migrations of the release `replaced`."""
    # A baseline is the schema recorded for one release. The live release is the one whose period has not ended.
    live_baseline = next((baseline for baseline in baselines if baseline.live_period.ended_at is None), None)
    if live_baseline is None or read_at < live_baseline.taken_at:
        return False
    is_replaced_live = live_baseline.live_period.deployment_id == replaced.pk
    if is_replaced_live:
        return True
    # A release can run its migrations without going live, for example if its rollout is stuck.
    return read_at >= replaced.created_at


def _compare_baseline(
    baseline: SchemaBaseline | None,
    database: Database,
    changes_by_snapshot: dict[UUID, list[SchemaChange]],
    *,
    is_read_up_to_date: bool,
    is_live: bool,
) -> DatabaseChanges:
    """Return the changes since a release's recorded schema (`baseline`), and why they may be incomplete (`gap`)."""
    if baseline is None:
        return DatabaseChanges(gap=Gap.NO_BASELINE)
    if baseline.snapshot_id == database.snapshot_id:  # the schema is exactly as it was recorded
        snapshot_ids = [baseline.snapshot_id]
    elif baseline.candidate_id and is_live:  # it has probably run its own migrations after going live
        snapshot_ids = [baseline.candidate_id]
    else:
        # A baseline has two snapshots if the schema changed just after the release went live. It is unknown which
        # one the release expects, so report the changes since both.
        snapshot_ids = list_snapshot_ids(baseline)
    changes = [change for snapshot_id in snapshot_ids for change in changes_by_snapshot.get(snapshot_id, ())]
    repairs = database.applied_repairs
    for applied in repairs:
        if isinstance(applied.repair, HistoryRepair) and snapshot_ids[-1] in applied.newer_snapshot_ids:
            key, message = applied.repair.key, describe_reset(applied.repair)
            changes = [change for change in changes if change.key != key or not change.history_repair]
            changes.append(SchemaChange(key, "migration_history_reset", Severity.MAY_BREAK, message, (key,)))
    # A migration history matters only when the code starts, which a crashing release keeps doing.
    crashes = Condition.objects.filter(environment=baseline.environment_id, kind=ConditionKind.PROCESS, until=None)
    if is_live and changes and not crashes.exists():
        changes = [change for change in changes if not change.key.startswith(HISTORY_KEY_PREFIX)]
    is_repaired = any(applied.target_snapshot_ids.intersection(snapshot_ids) for applied in repairs)
    has_all_comparisons = all(snapshot_id in changes_by_snapshot for snapshot_id in snapshot_ids)
    if not is_read_up_to_date or not has_all_comparisons:
        return DatabaseChanges(changes, Gap.OUTDATED, is_repaired)
    if baseline.status != BaselineStatus.CONCLUSIVE:
        return DatabaseChanges(changes, Gap.LATE_BASELINE, is_repaired)
    return DatabaseChanges(changes, is_repaired=is_repaired)


def _filter_applicable(exemptions: Iterable[SchemaExemption], target: Deployment) -> list[SchemaExemption]:
    return [
        exemption
        for exemption in exemptions
        if exemption.deployment is None or has_same_code(exemption.deployment, target)
    ]


def _assess_changes(
    results: Iterable[DatabaseChanges], exemptions: Sequence[SchemaExemption]
) -> tuple[AssessedChange, ...]:
    """Return each distinct change with its exemption, those that may break the target first, led by dropped tables."""
    changes = dict.fromkeys(change for result in results for change in result.changes)
    assessed = [AssessedChange(change, _find_exemption(change, exemptions)) for change in changes]
    assessed.sort(key=lambda row: (row.may_break, row.is_unknown, row.change.code == "table_removed"), reverse=True)
    return tuple(assessed)


def _find_exemption(change: SchemaChange, exemptions: Iterable[SchemaExemption]) -> SchemaExemption | None:
    """Return the exemption that declares this schema change harmless, or None."""
    if change.key.startswith(HISTORY_KEY_PREFIX):
        # A change to the migration history affects only code that runs migrations at start-up.
        matches = (exemption for exemption in exemptions if exemption.kind == ExemptionKind.NO_STARTUP_MIGRATIONS)
    else:
        matches = (exemption for exemption in exemptions if exemption.object_key in change.affected_keys)
    return next(matches, None)
