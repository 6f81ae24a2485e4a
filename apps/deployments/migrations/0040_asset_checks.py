"""Stores each live period's latest asset check."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0039_outage_notifications")]
    operations = [migrations.AddField("liveperiod", "assets", models.JSONField(null=True))]
