"""Adds measured outages. Existing status pages show none until an administrator decides."""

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
        "Outage",
        {
            "environment": TenantForeignKey("deployments.environment", on_delete=models.CASCADE, related_name="+"),
            "since": models.DateTimeField(),
            "until": models.DateTimeField(),
            "checked_at": models.DateTimeField(),
            "is_ongoing": models.BooleanField(default=False),
            "dates": ArrayField(models.DateField(), default=list),
            "impact": models.CharField(max_length=20, default="partial_outage"),
            "worst_impact": models.CharField(max_length=20, default="partial_outage"),
            "disclosure": models.CharField(max_length=12, default="none"),
            "decision": models.CharField(max_length=20, blank=True),
        },
        constraints=[
            models.CheckConstraint(condition=models.Q(until__gte=models.F("since")), name="outage_ends_after_start"),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=models.Q(is_ongoing=True),
                name="one_ongoing_outage_per_environment",
            ),
        ],
    )
)


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0009_drop_notified_incidents")]

    operations = [
        TABLES,
        AddTenantConstraints("status_pages"),
        EnableRowLevelSecurity(),
        # The default comes second, so that existing rows stay NULL.
        migrations.AddField("statuspage", "shows_outages", models.BooleanField(null=True)),
        migrations.AlterField("statuspage", "shows_outages", models.BooleanField(null=True, default=True)),
    ]
