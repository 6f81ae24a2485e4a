"""Stores the facts that are observed about an environment."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints, EnableRowLevelSecurity, define_tenant_table

KINDS = [
    "checks",
    "certificate",
    "connection",
    "process",
    "dependency",
    "rollout",
    "verification",
    "smoke_test",
    "trigger",
    "alert",
    "user_report",
]
TABLE = define_tenant_table(
    "Condition",
    {
        "environment": TenantForeignKey("deployments.environment", related_name="conditions", on_delete=models.CASCADE),
        "kind": models.CharField(max_length=20),
        "subject": models.TextField(blank=True),
        "live_period": TenantForeignKey(
            "deployments.liveperiod", null=True, related_name="+", on_delete=models.SET_NULL
        ),
        "since": models.DateTimeField(),
        "last_seen_at": models.DateTimeField(),
        "until": models.DateTimeField(null=True),
        "figures": models.JSONField(default=dict),
    },
    constraints=[
        models.CheckConstraint(condition=models.Q(kind__in=KINDS), name="condition_kind_is_known"),
        models.UniqueConstraint(
            fields=["organisation", "environment", "kind", "subject"],
            condition=models.Q(until=None),
            name="one_open_condition_per_subject",
        ),
    ],
    indexes=[models.Index(fields=["environment", "until"], name="conditions_by_end")],
)


class Migration(migrations.Migration):
    dependencies = [("health", "0014_failure_causes")]
    operations = [TABLE, AddTenantConstraints("health"), EnableRowLevelSecurity()]
