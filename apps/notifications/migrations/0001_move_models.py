"""Move models into this app. Their tables stay."""

from django.db import migrations, models

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    initial = True
    dependencies = [("communications", "0019_notification_scope")]
    operations = [
        UpdateModelState(
            MoveModel("communications", "Notification"),
            MoveModel("communications", "Device"),
            MoveModel("communications", "ChatAccount"),
            migrations.AlterField(
                "notification", "page_level", models.CharField(max_length=16, blank=True, default="", db_default="")
            ),
            migrations.AlterField(
                "notification", "pager_state", models.CharField(max_length=12, blank=True, default="", db_default="")
            ),
        )
    ]
