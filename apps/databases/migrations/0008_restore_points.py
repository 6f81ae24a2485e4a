"""Store the catalogues of restore points, and the last restore that a schema read has seen."""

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
        "PointCatalogue",
        {
            "environment": TenantForeignKey(
                "deployments.environment", on_delete=models.CASCADE, related_name="point_catalogues", db_index=False
            ),
            "schema_digest": models.TextField(),
            "snapshot": TenantForeignKey("databases.schemasnapshot", related_name="point_catalogues"),
        },
        constraints=[
            models.UniqueConstraint(fields=["environment", "schema_digest"], name="one_catalogue_per_schema_digest")
        ],
    ),
)


class Migration(migrations.Migration):
    dependencies = [("databases", "0007_outages_are_conditions")]
    operations = [
        migrations.AddField("schemasource", "last_restore", models.TextField(blank=True, default="", db_default="")),
        TABLES,
        AddTenantConstraints("databases"),
        EnableRowLevelSecurity(),
    ]
