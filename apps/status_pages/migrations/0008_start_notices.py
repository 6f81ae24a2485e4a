"""Adds start notices and muted incidents. Existing status pages send start notices only for later incidents."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "StartNotice",
        {
            "incident": TenantForeignKey("incidents.incident", related_name="+"),
            "environment": TenantForeignKey("deployments.environment", on_delete=models.CASCADE, related_name="+"),
            "listed_at": models.DateTimeField(),
            "due_at": models.DateTimeField(null=True),
            "sent_at": models.DateTimeField(null=True),
        },
        constraints=[
            models.UniqueConstraint(fields=["incident", "environment"], name="one_start_notice_per_component")
        ],
        indexes=[
            models.Index(fields=["due_at"], condition=models.Q(due_at__isnull=False), name="pending_start_notices")
        ],
    )
)


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0007_data_loss_notice")]

    operations = [
        TABLES,
        AddTenantConstraints("status_pages"),
        EnableRowLevelSecurity(),
        migrations.AddField(
            "subscription", "muted_incident_ids", ArrayField(models.UUIDField(), default=list, db_default=[])
        ),
        migrations.AddField("statuspage", "start_notices_since", models.DateTimeField(null=True)),
        migrations.RunSQL("UPDATE communications_statuspage SET start_notices_since = now()"),
    ]
