"""Names the reverse relation from a connection to its notification rules. The schema is unchanged."""

from django.db import migrations

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0005_update_instructions")]

    operations = [
        UpdateModelState(
            migrations.AlterField(
                "route", "connection", TenantForeignKey("providers.connection", related_name="routes")
            )
        )
    ]
