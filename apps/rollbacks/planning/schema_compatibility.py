"""Determines whether the target's older code can run on the current database schema.

A rollback reverts the code of several releases while their migrations remain, so each migration is assessed. A release
that did not report its migrations may have run any, so the verdict is then unknown.

With a readable database, stored catalogue snapshots take the place of missing reports. Either source can show an
incompatibility, and neither can overrule one that the other shows.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from uuid import UUID

from django.db.models import Q

from apps.databases.evidence import AssessedChange, CatalogueEvidence, load_evidence
from apps.databases.exemptions import is_confirmed_without_database
from apps.databases.migration_exemptions import load_migration_exemptions
from apps.deployments.models import Deployment
from apps.deployments.validation import ADDITIVE
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import schema_changes
from apps.rollbacks.planning.database_steps import (
    Reversal,
    ReversalKind,
    find_database_steps,
    find_restore_step,
    list_reversals,
)
from apps.rollbacks.planning.plan_types import MigrationSpec, PlanDocument, SchemaVerdictSpec, StepSpec, get_purpose
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.schema_repair import SchemaRepair
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.text import join_names, pluralise

UNKNOWN_FINDING_CODE = "migrations_unknown"
MAX_PLANNED_CHANGES = 200  # the schema page and its API list the rest

# Plans stored without a "schema" key show a newer migration only by this sentence. Stored plans are immutable, so the
# constant must keep this wording even if the planner's changes.
LEGACY_SCHEMA_NOTE = "The database stays"


class Compatibility(StrEnum):
    """Whether older code is compatible: yes, not known, only after a database step, or not at all."""

    SAFE = "safe"
    UNKNOWN = "unknown"
    NEEDS_STEP = "needs_database_step"
    BLOCKED = "blocked"


@dataclass(frozen=True)
class AppliedMigration:
    """A migration applied since the target, with the release that introduced it."""

    id: str
    version: str
    kind: str
    reversible: bool
    down: str = ""
    released_at: datetime | None = None

    @property
    def fit(self) -> Compatibility:
        """Whether code from before this migration can run with it."""
        if self.kind == ADDITIVE:
            return Compatibility.SAFE
        return Compatibility.NEEDS_STEP if self.reversible else Compatibility.BLOCKED

    @property
    def because(self) -> str:
        """The explanation, as a sentence without its subject."""
        if self.fit == Compatibility.SAFE:
            return "is additive and does not affect older code"
        if self.fit == Compatibility.NEEDS_STEP:
            return "is a breaking change for older code and can be reversed"
        return "is a breaking change for older code and cannot be reversed, so it needs a compensating migration"

    def as_json(self) -> MigrationSpec:
        return {
            "id": self.id,
            "version": self.version,
            "kind": self.kind,
            "reversible": self.reversible,
            "down": self.down,
            "fit": str(self.fit),
            "because": self.because,
        }


@dataclass(frozen=True)
class SchemaVerdict:
    """The compatibility of one target. `steps` are the positions of the steps that change the database.

    `migrations` are the reported ones. If there may be others, `unknown_reason` says why in a sentence.
    `evidence` is None unless the environment has a database whose catalogue can be read.
    """

    target: str
    migrations: tuple[AppliedMigration, ...] = ()
    steps: tuple[int, ...] = ()
    unknown_reason: str = ""
    is_target_live: bool = False
    evidence: CatalogueEvidence | None = None
    repair_step: int | None = None  # the position of the step that runs `repair`, which is not among `steps`
    has_no_database: bool = False  # an approved record says so, in place of the missing migration reports
    reversals: tuple[Reversal, ...] = ()
    exemptions: tuple[str, ...] = ()  # the statements about the reported migrations that `migrations` omits
    restore_step: int | None = None  # the position of the step that replaces the database with a restore point
    point_risk: str = ""  # that step's

    def with_steps(self, steps: Sequence[StepSpec]) -> SchemaVerdict:
        """Return the verdict on a plan with these steps. After a restore, only the point's schema matters."""
        if step := find_restore_step(steps):
            position, risk = step["position"], step.get("point_risk", "")
            return SchemaVerdict(self.target, steps=(position,), restore_step=position, point_risk=risk)
        return replace(self, steps=find_database_steps(steps), reversals=list_reversals(steps))

    @property
    def reversal_by_migration(self) -> dict[str, Reversal]:
        """The last step that is known to reverse each migration, by migration ID."""
        release_times = {migration.id: migration.released_at for migration in self.migrations}
        return {name: reversal for reversal in self.reversals for name in reversal.select_reversed(release_times)}

    @property
    def breaking_migrations(self) -> list[AppliedMigration]:
        return [migration for migration in self.migrations if migration.fit != Compatibility.SAFE]

    @property
    def unreversed_migrations(self) -> list[AppliedMigration]:
        """The breaking migrations that no step is known to reverse."""
        reversed_ids = self.reversal_by_migration
        return [migration for migration in self.breaking_migrations if migration.id not in reversed_ids]

    @property
    def may_be_resolved(self) -> bool:
        """Whether the steps can resolve every known incompatibility, given the right inputs."""
        if self.unreversed_migrations:
            return any(reversal.awaits_input for reversal in self.reversals)
        return bool(self.reversals or self.restore_step)

    @property
    def repair(self) -> SchemaRepair:
        return SchemaRepair.from_changes(self.target, self.changes)

    @property
    def lacks_repair_sql(self) -> bool:
        """Whether a breaking change may be in a database for whose engine the portal writes no repairs."""
        databases = self.evidence.databases if self.evidence and self.breaking_changes else ()
        return any(database.engine is not DatabaseEngine.POSTGRES for database in databases)

    @property
    def changes(self) -> tuple[AssessedChange, ...]:
        """The changes in the catalogue since the target, other than the compatible ones."""
        return self.evidence.changes if self.evidence else ()

    @property
    def breaking_changes(self) -> list[AssessedChange]:
        """The changes in the catalogue that may break the target, except those that the plan repairs."""
        repaired = self.repair.repairs if self.repair_step else {}
        return [assessed for assessed in self.changes if assessed.may_break and assessed.change not in repaired]

    @property
    def incompatible_names(self) -> list[str]:
        """The changed objects and the reported migrations that may break the target."""
        migration_ids = [migration.id for migration in self.unreversed_migrations]
        return [*(assessed.change.name for assessed in self.breaking_changes), *migration_ids]

    @property
    def compatibility(self) -> Compatibility:
        """The worst compatibility among the migrations and changes. A known incompatibility outranks missing facts."""
        levels = {migration.fit for migration in self.migrations}
        if Compatibility.BLOCKED in levels:
            return Compatibility.BLOCKED
        if Compatibility.NEEDS_STEP in levels or self.breaking_changes or self.restore_step:
            return Compatibility.NEEDS_STEP
        if self.unknown_reason:
            return Compatibility.UNKNOWN
        return Compatibility.NEEDS_STEP if self.repair_step else Compatibility.SAFE

    @property
    def is_satisfied(self) -> bool:
        """Whether the plan leaves no known incompatibility between the target and the database.

        No step resolves `breaking_changes`, because nothing links a step to a change in the catalogue.
        """
        return not self.breaking_changes and not self.unreversed_migrations and not self.point_risk

    @property
    def because(self) -> str:
        """The verdict in a few sentences."""
        if self.restore_step:
            text = (
                f"Step {self.restore_step} replaces the database, so its current schema does not affect {self.target}."
            )
            return f"{text} {self.point_risk}." if self.point_risk else text
        if self.compatibility == Compatibility.UNKNOWN:
            text = f"It is unknown whether {self.target} is compatible with the current database. {self.unknown_reason}"
        elif self.compatibility == Compatibility.SAFE:
            text = self._explain_compatibility()
        else:
            text = self._explain_incompatibility(schema_changes.describe_changes(self.breaking_changes))
        return " ".join([text, *(f"A user recorded that {statement}." for statement in self.exemptions)])

    @property
    def has_evidence(self) -> bool:
        """Whether the verdict rests on any data: an inspection of the schema (`evidence`), or migration reports."""
        if self.evidence or self.migrations or self.exemptions:
            return True
        if self.is_target_live:  # nothing had to be checked
            return False
        # No migrations are listed. That is data only if every release reported having none, so that nothing is unknown.
        return not self.unknown_reason

    @property
    def findings(self) -> list[Finding]:
        """Non-blocking notes for approvers on when the schema was last read, and on any unknown migrations."""
        findings = schema_changes.list_read_findings(self.evidence) if self.evidence else []
        if not self.unknown_reason:
            return findings
        text = f"Migrations unknown for {self.target}. {self.unknown_reason}"
        return [{"level": "unknown", "code": UNKNOWN_FINDING_CODE, "text": text}, *findings]

    def _explain_compatibility(self) -> str:
        if self.has_no_database:
            return "The environment is recorded as having no database."
        count = len(self.migrations)
        if count == 0 and self.is_target_live and not self.evidence:
            return f"{self.target} is already live, so this plan does not put older code on the database."
        if self.evidence:  # the database's schema was inspected
            explanation = schema_changes.explain_compatibility(self.evidence)
            return f"{self.target} is compatible with the current database. {explanation}"
        if self.exemptions:
            return f"{self.target} is compatible with the current database."
        if count == 0:
            explanation = "No migrations have run since that release"
        elif count == 1:
            explanation = "The only newer migration is additive"
        else:
            explanation = f"All {count} newer migrations are additive"
        return f"{self.target} is compatible with the current database. {explanation}."

    def _explain_incompatibility(self, change_details: str = "") -> str:
        """Describe the breaking migrations that releases reported, then the breaking changes found in the schema."""
        sentences = [self._explain_breaking_migrations()]
        if self.repair_step:
            sentences.append(f"Step {self.repair_step} repairs {self.repair.names} before the switch.")
        if self.breaking_changes:
            if self.is_target_live:
                sentences.append("The schema is newer than the live release.")
            sentences += [f"{self.target} may fail against the current schema.", change_details]
            if self.steps:  # the plan's steps that change the database
                sentences.append(f"Check that this is resolved when {self._describe_steps()}.")
        sentences.append(self.unknown_reason)
        return " ".join(sentence for sentence in sentences if sentence)

    def _describe_steps(self) -> str:
        positions = join_names([str(step) for step in self.steps], "and")
        if len(self.steps) > 1:
            return f"steps {positions} of this plan also change the database"
        return f"step {positions} of this plan also changes the database"

    def _explain_breaking_migrations(self) -> str:
        if not self.breaking_migrations:
            return ""
        sentences = [f"{self.target} is incompatible with {_format_migrations(self.breaking_migrations)}."]
        reversal_by_migration = self.reversal_by_migration
        for reversal in self.reversals:
            if ids := [row.id for row in self.breaking_migrations if reversal_by_migration.get(row.id) == reversal]:
                sentences.append(reversal.kind.value.format(position=reversal.position, names=format_names(ids)))
        if not self.unreversed_migrations:
            return " ".join(sentences)
        if self.steps or self.reversals:
            sentences.append(f"No step is known to reverse {_format_migrations(self.unreversed_migrations)}.")
        elif self.compatibility == Compatibility.NEEDS_STEP:
            sentences.append("The schema change is reversible, but no step is known to reverse it.")
        else:
            sentences.append(
                "The schema change is irreversible. Write a compensating migration, or select a playbook that "
                "restores the database."
            )
        return " ".join(sentences)

    @property
    def loss(self) -> str:
        """The risk that approvers must explicitly accept if the older code may not run, otherwise ""."""
        if self.is_satisfied or self.point_risk:
            return self.point_risk
        causes = []
        if self.unreversed_migrations:
            is_restored = any(reversal.kind is ReversalKind.RESTORE for reversal in self.reversals)
            verb = "may still have" if is_restored else "still has"  # only its release dates a migration
            causes.append(f"{verb} {_format_migrations(self.unreversed_migrations)} applied")
        if self.breaking_changes:
            causes.append(f"has changes to {schema_changes.summarise_changes(self.breaking_changes)}")
        return f"{self.target} may fail against the current database, which {' and '.join(causes)}"

    def as_json(self, *, max_changes: int | None = MAX_PLANNED_CHANGES) -> SchemaVerdictSpec:
        """Serialize the verdict for the plan and the API. Timestamps are omitted to keep the plan's hash stable."""
        spec: SchemaVerdictSpec = {  # "fit" and "met" are the keys that stored plans use
            "fit": str(self.compatibility),
            "met": self.is_satisfied,
            "because": self.because,
            "steps": list(self.steps),
            "migrations": [migration.as_json() for migration in self.migrations],
        }
        if self.evidence:  # the database's schema was inspected
            spec["changes"] = [schema_changes.serialize_change(assessed) for assessed in self.changes[:max_changes]]
            spec["change_count"] = len(self.changes)
        if self.exemptions:
            spec["migration_exemptions"] = list(self.exemptions)
        if self.has_no_database:
            spec["has_no_database"] = True
        if self.breaking_changes:  # "because" then lists the changes, so add a shorter version without them
            spec["summary"] = self._explain_incompatibility()
        if repair := self.repair.as_json(self.repair_step):
            spec["repair"] = repair
        if history_repair := self.repair.history_repair:
            spec["history_repair"] = history_repair
        return spec


def _format_migrations(migrations: Sequence[AppliedMigration]) -> str:
    return f"{pluralise(len(migrations), 'migration')} {format_names([migration.id for migration in migrations])}"


def get_plan_verdict(plan: PlanDocument) -> SchemaVerdictSpec | None:
    """Return whether a stored plan's target is compatible with the database schema, or None if that cannot be said."""
    if "schema" in plan:
        return plan["schema"].copy()
    if not get_purpose(plan).is_backward:  # a roll-forward is not assessed
        return None
    unreverted_effects = plan["stays"]
    if any(line.startswith(LEGACY_SCHEMA_NOTE) for line in unreverted_effects):
        return None  # an older plan that mentions its migrations only in prose

    # The planner had no data on migrations, so compatibility is unknown unless the target was already live.
    target = plan["target"]
    previous = plan["previous"]
    if previous and previous["id"] == target["id"]:
        return SchemaVerdict(target["version"], is_target_live=True).as_json()
    reason = "Migrations were not reported for every release since then."
    return SchemaVerdict(target["version"], unknown_reason=reason).as_json()


def assess_target(target: Deployment, live: Deployment | None) -> SchemaVerdict:
    """Return the verdict on replacing `live` with `target`, without regard to a plan's steps. Calls no provider.

    It covers releases newer than the live one that were rolled back earlier, since their migrations remain.
    """
    return assess_targets([target], live)[target.pk]


def assess_targets(targets: Sequence[Deployment], live: Deployment | None) -> dict[UUID, SchemaVerdict]:
    """Return whether each rollback target is compatible with the current database schema, by target ID.

    The targets are in the environment of `live`. There is no query per target.
    """
    if live is None:
        reason = "The live release is unknown."
        return {target.pk: SchemaVerdict(target.version, unknown_reason=reason) for target in targets}
    if not targets:
        return {}
    earliest_deployed_at = min(target.deployed_at for target in targets)
    releases = _list_releases_since(earliest_deployed_at, live)
    # Another deployment of the live release fits the schema exactly as well as the live one does.
    compared = {target: live if target.has_same_release(live) else target for target in targets if target != live}
    evidence_by_id = load_evidence(list(compared.values()), live) if compared else {}
    verdicts = {
        target.pk: _build_verdict(target, live, releases, evidence_by_id.get(compared.get(target, live).pk))
        for target in targets
    }
    verdicts = _apply_exemptions(verdicts, live.environment_id)
    unreported = {pk: row for pk, row in verdicts.items() if row.unknown_reason and not row.has_evidence}
    if unreported and is_confirmed_without_database(live.environment_id):
        verdicts |= {pk: replace(row, unknown_reason="", has_no_database=True) for pk, row in unreported.items()}
    return verdicts


def _apply_exemptions(verdicts: dict[UUID, SchemaVerdict], environment_id: UUID) -> dict[UUID, SchemaVerdict]:
    """Return the verdicts without the migrations that are recorded as reversed or wrongly reported."""
    breaking_ids = {migration.id for verdict in verdicts.values() for migration in verdict.breaking_migrations}
    exemptions = load_migration_exemptions(environment_id, breaking_ids)
    return {
        pk: replace(
            verdict,
            migrations=tuple(row for row in verdict.migrations if row.id not in exemptions),
            exemptions=tuple(exemptions[row.id].statement for row in verdict.migrations if row.id in exemptions),
        )
        for pk, verdict in verdicts.items()
    }


def add_unidentified_release(verdict: SchemaVerdict, label: str, environment_id: UUID) -> SchemaVerdict:
    """Return the verdict on a plan that also switches to an unidentified release. A known incompatibility remains."""
    if verdict.is_satisfied:
        if not verdict.migrations and is_confirmed_without_database(environment_id):
            return SchemaVerdict(label, has_no_database=True)
        verdict = SchemaVerdict(label)
    return replace(verdict, unknown_reason=f"The portal cannot tell which migrations have run since {label}.")


def assess_live_release(live: Deployment) -> SchemaVerdict:
    """Return whether the live release fits the present schema, which a later release may have migrated."""
    evidence = load_evidence([live], live).get(live.pk)
    if evidence is None:
        return SchemaVerdict(live.version, is_target_live=True)
    reason = evidence.describe_gap(live.version)
    return SchemaVerdict(live.version, unknown_reason=reason, is_target_live=True, evidence=evidence)


def describe_live_migration_risk(live: Deployment, steps: Sequence[StepSpec]) -> str:
    """Return the risk of the live release's breaking migrations to older code, for a plan without a target, or ""."""
    verdict = SchemaVerdict(live.version, _collect_migrations([live], known_ids=())[::-1])
    verdict = _apply_exemptions({live.pk: verdict}, live.environment_id)[live.pk]
    migration_ids = [migration.id for migration in verdict.with_steps(steps).unreversed_migrations]
    if not migration_ids:
        return ""
    return f"Older code may fail against the current database, which still has {format_names(migration_ids)} applied"


def _list_releases_since(since: datetime, live: Deployment) -> list[Deployment]:
    """Return the releases from `since` on that may have been live, latest first."""
    releases = Deployment.objects.filter(environment_id=live.environment_id, deployed_at__gte=since)
    was_live = Q(deployed_at__lte=live.deployed_at) | Q(served_at__isnull=False)
    releases = releases.filter(was_live).only(
        "version", "deployed_at", "served_at", "migrations", "migrations_reported", "is_configuration_change"
    )
    return list(releases.order_by("-deployed_at", "-pk"))


def _build_verdict(
    target: Deployment, live: Deployment, releases: Sequence[Deployment], evidence: CatalogueEvidence | None
) -> SchemaVerdict:
    """Return whether `target` can run against the current database schema after a rollback from `live`.

    `evidence` holds the changes found by inspecting the schema. Without it, the verdict relies on the migrations that
    the releases reported.
    """
    # Count equal timestamps as later: imported history may have only dates, which leaves the order unknown.
    later_releases = [
        release for release in releases if release != target and release.deployed_at >= target.deployed_at
    ]
    migrations = _collect_migrations(later_releases, {migration["id"] for migration in target.migrations})
    is_target_live = target == live
    verdict = SchemaVerdict(target.version, migrations, is_target_live=is_target_live)
    if is_target_live:
        return verdict
    if evidence:
        if target.deployed_at > live.deployed_at:  # setting its heads would skip migrations that may not be applied
            changes = (replace(row, change=replace(row.change, history_repair=None)) for row in evidence.changes)
            evidence = replace(evidence, changes=tuple(changes))
        return replace(verdict, evidence=evidence, unknown_reason=evidence.describe_gap(target.version))

    # The rollback replaces the live release too, even if that was deployed before the target.
    replaced_releases = later_releases if live in later_releases else [*later_releases, live]
    new_builds = [release for release in replaced_releases if not release.is_configuration_change]
    unreported_versions = [release.version for release in new_builds if not release.has_migration_report]
    if not unreported_versions:
        return verdict
    return replace(verdict, unknown_reason=f"Migrations were not reported for {format_names(unreported_versions)}.")


def _collect_migrations(releases: Iterable[Deployment], known_ids: Container[str]) -> tuple[AppliedMigration, ...]:
    """Return the migrations of `releases`, other than `known_ids`. The releases and the result are latest first."""
    migrations: dict[str, AppliedMigration] = {}
    for release in releases:
        for row in reversed(release.migrations):  # a release lists its migrations oldest first
            # Several releases may list a migration. The oldest introduced it, but cannot overrule a breaking report.
            migration = AppliedMigration(
                row["id"], release.version, row["kind"], row["reversible"], row.get("down", "")
            )
            if migration.kind == ADDITIVE:
                later = migrations.get(migration.id, migration)
                migration = migration if later.kind == ADDITIVE else later
            migrations[migration.id] = replace(migration, released_at=release.released_at)
    return tuple(migration for migration in migrations.values() if migration.id not in known_ids)
