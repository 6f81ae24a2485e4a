"""Name the reverse relation from an organisation to its playbooks. The schema is unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("playbooks", "0009_rename_constraints")]

    operations = [
        UpdateModelState(
            migrations.AlterField(
                "playbook",
                "organisation",
                models.ForeignKey(
                    "accounts.organisation", on_delete=models.PROTECT, related_name="playbooks", db_index=False
                ),
            )
        )
    ]
