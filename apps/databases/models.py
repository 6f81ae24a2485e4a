"""Models for catalogue snapshots, the releases that they belong to, their comparisons, and exemptions."""

from __future__ import annotations

from datetime import datetime

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey

MAX_REASON_LENGTH = 200


class SchemaSnapshot(OrganisationRow):
    """One distinct schema. `content` is a compressed `CatalogueSnapshot` and can have megabytes, so defer it."""

    fingerprint = models.CharField(max_length=64)
    content = models.BinaryField()
    last_seen_at = models.DateTimeField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "fingerprint"], name="one_snapshot_per_schema")]


class SchemaSource(OrganisationRow):
    """A database's read schedule, and the present schema according to its last successful read.

    `database_key` identifies the database that `snapshot` was read from. The `queued_*` fields hold what the last read
    was queued for; a different live deployment or connection version queues another.

    `gate_deployment_ids` are the deployments that were live when the deploy gate passed. While one of them is still
    live, the next release's migrations may run at any time.
    """

    connection = TenantForeignKey(
        "providers.Connection", related_name="schema_sources", on_delete=models.CASCADE, db_index=False
    )
    hosted_name = models.TextField(blank=True, default="", db_default="")  # a Compose project can have several
    database_key = models.CharField(max_length=64, blank=True)
    snapshot = TenantForeignKey(SchemaSnapshot, null=True, related_name="sources")
    read_at = models.DateTimeField(null=True)  # when the read began
    error = models.TextField(blank=True)  # of the latest attempt
    failure_count = models.PositiveIntegerField(default=0)
    is_unreachable = models.BooleanField(default=False, db_default=False)  # the cause of `error`
    unreachable_since = models.DateTimeField(null=True)  # until a read succeeds
    recent_changes = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))
    applied_repairs = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))
    last_restore = models.TextField(blank=True, default="", db_default="")  # its safety copy's ID, at the last read
    gate_passed_at = models.DateTimeField(null=True)
    gate_pass_count = models.PositiveSmallIntegerField(default=0, db_default=0)  # since a release last went live
    gate_deployment_ids = ArrayField(models.UUIDField(), default=list, db_default=[])
    queued_deployment_ids = ArrayField(models.UUIDField(), default=list)
    queued_connection_version = models.PositiveIntegerField()
    next_read_at = models.DateTimeField(db_index=True)
    claimed_until = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["connection", "hosted_name"], name="one_source_per_database")]

    @property
    def deploying_since(self) -> datetime | None:
        """When the deploy gate last passed, unless a release has gone live since. The deployment may have aborted."""
        return None if set(self.gate_deployment_ids).isdisjoint(self.queued_deployment_ids) else self.gate_passed_at

    @property
    def was_read_before_gate(self) -> bool:
        """Whether the stored schema is from before a deployment that may have migrated it."""
        return bool(self.deploying_since and self.read_at and self.read_at < self.deploying_since)


class BaselineStatus(models.TextChoices):
    """What a baseline proves about the schema that its release was written for, best first."""

    CONCLUSIVE = "conclusive", "Conclusive"
    LATE = "late", "Taken late"  # it may include the next release's migrations
    UNHEALTHY = "unhealthy", "Taken while unhealthy"  # the release may not have worked with it
    SUPERSEDED = "superseded", "Taken after a newer release"  # never compared


class SchemaBaseline(OrganisationRow):
    """A database's schema while a deployment was live. It refers to the live period, which follows a merge.

    `candidate` is a different schema that was seen just after go-live. That is the work of either this release's
    migrations or the next one's, so both snapshots are compared until that is settled.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="schema_baselines", on_delete=models.CASCADE)
    live_period = TenantForeignKey("deployments.LivePeriod", related_name="+", on_delete=models.CASCADE, db_index=False)
    database_key = models.CharField(max_length=64)
    status = models.CharField(max_length=12, choices=BaselineStatus)
    snapshot = TenantForeignKey(SchemaSnapshot, related_name="baselines")
    taken_at = models.DateTimeField()
    candidate = TenantForeignKey(SchemaSnapshot, null=True, related_name="candidate_baselines")
    candidate_taken_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["live_period", "database_key"], name="one_baseline_per_period_and_database")
        ]


class SchemaComparison(OrganisationRow):
    """The changes between two snapshots, other than the compatible ones."""

    earlier = TenantForeignKey(SchemaSnapshot, related_name="+", on_delete=models.CASCADE, db_index=False)
    present = TenantForeignKey(SchemaSnapshot, related_name="+", on_delete=models.CASCADE)
    changes = models.JSONField()
    rules_version = models.PositiveSmallIntegerField(default=0, db_default=0)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["earlier", "present"], name="one_comparison_per_snapshot_pair")]


class PointCatalogue(OrganisationRow):
    """The schema of an environment's restore points that have this digest. It is deleted with the last of them."""

    environment = TenantForeignKey(
        "deployments.Environment", related_name="point_catalogues", on_delete=models.CASCADE, db_index=False
    )
    schema_digest = models.TextField()
    snapshot = TenantForeignKey(SchemaSnapshot, related_name="point_catalogues")

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["environment", "schema_digest"], name="one_catalogue_per_schema_digest")
        ]


class ExemptionKind(models.TextChoices):
    """What a user states about an environment's code or database. The values are part of the API."""

    UNUSED_OBJECT = "unused_object", "Unused object"
    NO_STARTUP_MIGRATIONS = "no_startup_migrations", "Migrations do not run at start-up"
    NO_DATABASE = "no_database", "No database"
    MIGRATION_REVERSED = "migration_reversed", "Migration was reversed"
    MIGRATION_MISREPORTED = "migration_misreported", "Migration was wrongly reported"


MIGRATION_EXEMPTION_KINDS = (ExemptionKind.MIGRATION_REVERSED, ExemptionKind.MIGRATION_MISREPORTED)
IS_ABOUT_MIGRATION = Q(kind__in=[kind.value for kind in MIGRATION_EXEMPTION_KINDS])


class SchemaExemption(OrganisationRow):
    """A user's statement that the catalogue cannot show. Without a `deployment`, it applies to every release."""

    environment = TenantForeignKey(
        "deployments.Environment", related_name="schema_exemptions", on_delete=models.CASCADE
    )
    kind = models.CharField(max_length=30, choices=ExemptionKind)
    object_key = models.TextField(blank=True)
    migration = models.TextField(blank=True, default="", db_default="")  # the ID that releases report
    last_reported_at = models.DateTimeField(null=True)  # of the migration; a later report ends the exemption
    deployment = TenantForeignKey("deployments.Deployment", null=True, related_name="+")
    reason = models.CharField(max_length=MAX_REASON_LENGTH)
    created_by = TenantForeignKey("accounts.Person", related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    was_approval_checked = models.BooleanField(default=True, db_default=False)  # read `needs_confirmation`

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(kind="unused_object") ^ Q(object_key=""), name="only_unused_objects_have_a_key"
            ),
            models.CheckConstraint(
                condition=(IS_ABOUT_MIGRATION & ~Q(migration="") & Q(last_reported_at__isnull=False))
                | (~IS_ABOUT_MIGRATION & Q(migration="")),
                name="only_migration_exemptions_name_a_migration",
            ),
        ]

    @property
    def needs_confirmation(self) -> bool:
        """Whether it is a record of "no database" from before 0.12.0, when those needed no second approver."""
        return self.kind == ExemptionKind.NO_DATABASE and not self.was_approval_checked

    @property
    def statement(self) -> str:
        """The claim that the exemption makes, as a clause such as "there is no database"."""
        from rollback_portal.sdk.capabilities.catalogue import get_object_name  # every command loads this module

        if self.kind == ExemptionKind.NO_DATABASE:
            return "there is no database"
        if self.kind == ExemptionKind.MIGRATION_REVERSED:
            return f"migration {self.migration} was reversed"
        if self.kind == ExemptionKind.MIGRATION_MISREPORTED:
            return f"migration {self.migration} was wrongly reported as destructive"
        subject = self.deployment.version if self.deployment else "the code"
        if self.kind == ExemptionKind.NO_STARTUP_MIGRATIONS:
            return f"{subject} does not run migrations at start-up"
        return f"{subject} does not use {get_object_name(self.object_key)}"
