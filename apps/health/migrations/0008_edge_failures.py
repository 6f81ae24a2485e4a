"""Stores what stopped a check in front of the application."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0007_confirmation")]
    operations = [
        migrations.AddField(
            "proberound", "edge_failure", models.CharField(max_length=30, blank=True, default="", db_default="")
        ),
        migrations.AddField(
            "verificationsample", "edge_failure", models.CharField(max_length=30, blank=True, default="", db_default="")
        ),
    ]
