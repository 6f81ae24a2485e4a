"""Schedules the repeat of an observation that could not read its sources."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0003_observation_findings")]
    operations = [
        migrations.AddField("releaseobservation", "retry_at", models.DateTimeField(null=True)),
        migrations.AddIndex(
            "releaseobservation",
            models.Index(fields=["retry_at"], condition=models.Q(retry_at__isnull=False), name="observations_to_retry"),
        ),
    ]
