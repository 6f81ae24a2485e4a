"""Add the cursors and the failed events of the audit log's consumers."""

from django.db import migrations, models
from django.db.models.functions import Now

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "EventCursor",
        {"handler": models.CharField(max_length=80), "seq": models.BigIntegerField()},
        constraints=[models.UniqueConstraint(fields=["organisation", "handler"], name="one_cursor_per_handler")],
    ),
    define_tenant_table(
        "FailedEvent",
        {
            "handler": models.CharField(max_length=80),
            "event": TenantForeignKey("timeline.event", related_name="+", db_index=False),
            "error_type": models.CharField(max_length=200),
            "attempts": models.PositiveIntegerField(default=1),
            "first_failed_at": models.DateTimeField(db_default=Now()),
            "next_attempt_at": models.DateTimeField(),
        },
        constraints=[models.UniqueConstraint(fields=["event", "handler"], name="one_failure_per_event_and_handler")],
    ),
)


class Migration(migrations.Migration):
    dependencies = [("accounts", "0014_rename_constraints"), ("timeline", "0007_standard_names")]
    operations = [TABLES, AddTenantConstraints("timeline"), EnableRowLevelSecurity()]
