"""Stores the smoke tests that pipelines report."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints, EnableRowLevelSecurity, define_tenant_table

TABLE = define_tenant_table(
    "SmokeTest",
    {
        "live_period": TenantForeignKey("deployments.liveperiod", related_name="smoke_tests", on_delete=models.CASCADE),
        "name": models.CharField(max_length=50, blank=True),
        "link": models.URLField(max_length=500, blank=True),
        "state": models.CharField(max_length=12, default="running"),
        "started_at": models.DateTimeField(),
        "deadline": models.DateTimeField(),
        "finished_at": models.DateTimeField(null=True),
        "exit_codes": models.JSONField(default=list),
        "duration_seconds": models.FloatField(null=True),
        "baseline_version": models.CharField(max_length=100, blank=True),
        "other_cause": models.TextField(blank=True),
    },
)


class Migration(migrations.Migration):
    dependencies = [("health", "0008_edge_failures")]
    operations = [TABLE, AddTenantConstraints("health"), EnableRowLevelSecurity()]
