"""Name the reverse relation from an organisation to its environments. The schema is unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("deployments", "0025_rename_constraints")]

    operations = [
        UpdateModelState(
            migrations.AlterField(
                "environment",
                "organisation",
                models.ForeignKey(
                    "accounts.organisation", on_delete=models.PROTECT, related_name="environments", db_index=False
                ),
            )
        )
    ]
