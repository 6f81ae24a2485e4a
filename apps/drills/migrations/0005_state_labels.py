"""Use the shared status labels. The stored values do not change."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState

STATES = [("planned", "Scheduled"), ("under_way", "Running"), ("held", "Completed"), ("called_off", "Cancelled")]


class Migration(migrations.Migration):
    dependencies = [("drills", "0004_rename_constraints")]
    operations = [
        UpdateModelState(
            migrations.AlterField("drill", "state", models.CharField(choices=STATES, default="planned", max_length=12))
        )
    ]
