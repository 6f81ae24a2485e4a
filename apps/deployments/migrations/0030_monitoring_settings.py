"""Store secret headers for protected sites, and count the changes to what an environment measures."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantOneToOneField
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "MonitoringHeaders",
        {
            "ciphertext": models.TextField(),
            "environment": TenantOneToOneField("deployments.environment", related_name="+", on_delete=models.CASCADE),
        },
        verbose_name="secret headers",
    )
)


class Migration(migrations.Migration):
    dependencies = [("deployments", "0029_verification_evidence")]
    operations = [
        migrations.AddField("environment", "monitoring_revision", models.PositiveIntegerField(default=0, db_default=0)),
        TABLES,
        AddTenantConstraints("deployments"),
        EnableRowLevelSecurity(),
    ]
