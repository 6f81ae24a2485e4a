"""Keep an incident's earlier assessment until a second user confirms the change."""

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
        "RetainedAssessment",
        {
            "incident": TenantForeignKey(
                "incidents.incident", on_delete=models.CASCADE, related_name="retained_assessments"
            ),
            "environment": TenantForeignKey("deployments.environment", on_delete=models.CASCADE, related_name="+"),
            "severity": models.CharField(max_length=2),
            "impacts": ArrayField(models.CharField(max_length=20)),
            "changed_by": TenantForeignKey("accounts.person", null=True, related_name="+"),
            "expires_at": models.DateTimeField(null=True),
        },
    ),
)


class Migration(migrations.Migration):
    dependencies = [("incidents", "0015_fallback_severity")]
    operations = [TABLES, AddTenantConstraints("incidents"), EnableRowLevelSecurity()]
