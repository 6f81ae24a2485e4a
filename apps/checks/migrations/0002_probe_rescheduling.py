"""Reschedule a probe when its environment's monitoring settings change."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("checks", "0001_tables")]
    operations = [
        migrations.AddField("probe", "monitoring_revision", models.PositiveIntegerField(default=0, db_default=0)),
        migrations.AddField("probe", "rescheduled_at", models.DateTimeField(null=True)),
    ]
