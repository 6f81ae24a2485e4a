"""Stores an update's data loss notice apart from its instructions, and makes it part of what is approved.

Existing rows, and those that the previous version inserts, have NULL. An update without a notice keeps its content hash.
"""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState, read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0006_connection_routes")]

    operations = [
        migrations.AddField("update", "data_loss_notice", models.TextField(null=True)),
        migrations.AddField("update", "data_loss_notice_withdrawn_at", models.DateTimeField(null=True)),
        migrations.AddField("pendingupdate", "data_loss_notice", models.TextField(null=True)),
        # The default is set separately, because AddField would write it to the existing rows.
        UpdateModelState(
            migrations.AlterField("update", "data_loss_notice", models.TextField(blank=True, default="", null=True))
        ),
        UpdateModelState(
            migrations.AlterField(
                "pendingupdate", "data_loss_notice", models.TextField(blank=True, default="", null=True)
            )
        ),
        migrations.RunSQL([SQL]),
    ]
