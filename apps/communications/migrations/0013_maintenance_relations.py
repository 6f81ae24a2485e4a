"""Name the reverse relations from an environment to its maintenance. The schema is unchanged."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey, TenantOneToOneField
from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("communications", "0012_rename_constraints")]

    operations = [
        UpdateModelState(
            migrations.AlterField(
                "component",
                "environment",
                TenantOneToOneField("deployments.environment", related_name="status_component"),
            ),
            migrations.AlterField(
                "maintenancecomponent",
                "component",
                TenantForeignKey(
                    "communications.component", on_delete=models.CASCADE, related_name="maintenance_links"
                ),
            ),
        )
    ]
