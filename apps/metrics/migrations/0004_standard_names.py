"""Name the detection target as playbooks do. The column is unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("figures", "0003_rename_constraints")]
    operations = [
        UpdateModelState(
            migrations.RenameField("targets", "notice_minutes", "detect_minutes"),
            migrations.AlterField(
                "targets", "detect_minutes", models.FloatField(null=True, db_column="notice_minutes")
            ),
        )
    ]
