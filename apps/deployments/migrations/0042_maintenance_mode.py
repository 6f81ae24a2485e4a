"""Record when a run last kept an environment in maintenance mode."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0041_freeze_origin")]
    operations = [
        migrations.AddField("environment", "maintenance_started_at", models.DateTimeField(null=True)),
        migrations.AddField("environment", "maintenance_ended_at", models.DateTimeField(null=True)),
    ]
