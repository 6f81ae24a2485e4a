"""Stores the pages that verification learns, and the checks of them in each observation."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints, EnableRowLevelSecurity, define_tenant_table

TABLE = define_tenant_table(
    "LearnedSite",
    {
        "environment": TenantForeignKey("deployments.environment", related_name="+", on_delete=models.CASCADE),
        "public_url": models.URLField(max_length=500),
        "pages": models.JSONField(default=list),
        "removed_paths": ArrayField(models.CharField(max_length=300), default=list),
        "next_at": models.DateTimeField(null=True),
        "retry_count": models.PositiveSmallIntegerField(default=0),
    },
    constraints=[models.UniqueConstraint(fields=["environment"], name="one_learned_site_per_environment")],
)


class Migration(migrations.Migration):
    dependencies = [("health", "0016_open_signal_conditions")]
    operations = [
        migrations.AddField("verificationsample", "pages", models.JSONField(null=True)),
        TABLE,
        AddTenantConstraints("health"),
        EnableRowLevelSecurity(),
    ]
