"""Store each environment's response and failures. The worker creates the rows that existing environments need."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey, TenantOneToOneField
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "EnvironmentResponse",
        {
            "environment": TenantOneToOneField(
                "deployments.environment", related_name="response", on_delete=models.CASCADE
            ),
            "next_check_at": models.DateTimeField(null=True),
            "leased_until": models.DateTimeField(null=True),
            "is_woken": models.BooleanField(default=False),
            "decided_at": models.DateTimeField(null=True),
            "problem": models.CharField(max_length=30, blank=True),
            "cause": models.CharField(max_length=30, blank=True),
            "title": models.TextField(blank=True),
            "details": models.TextField(blank=True),
            "action": models.CharField(max_length=30, default="nothing"),
            "reason": models.CharField(max_length=30, default="no_problem"),
            "explanation": models.TextField(blank=True),
            "run_id": models.UUIDField(null=True),
            "start_blocker": models.TextField(blank=True),
        },
        indexes=[models.Index(fields=["next_check_at"], name="responses_due")],
    ),
    define_tenant_table(
        "Failure",
        {
            "environment": TenantForeignKey(
                "deployments.environment", related_name="failures", on_delete=models.CASCADE
            ),
            "started_at": models.DateTimeField(),
            "last_seen_at": models.DateTimeField(),
            "is_flapping": models.BooleanField(default=False),
            "release_id": models.UUIDField(null=True),
            "problem_key": models.CharField(max_length=120, blank=True),
            "outage_started_at": models.DateTimeField(null=True),
            "outage_seen_at": models.DateTimeField(null=True),
            "reported_at": models.DateTimeField(null=True),
            "reported_need": models.PositiveSmallIntegerField(default=0),
            "reported_impact": models.PositiveSmallIntegerField(default=0),
            "report_keys": models.JSONField(default=list),
            "ended_at": models.DateTimeField(null=True),
            "ending": models.CharField(max_length=30, blank=True),
        },
        constraints=[
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=models.Q(ended_at=None),
                name="one_open_failure_per_environment",
            )
        ],
    ),
)


class Migration(migrations.Migration):
    dependencies = [("detection", "0020_pre_approval_renewal")]
    operations = [TABLES, AddTenantConstraints("detection"), EnableRowLevelSecurity()]
