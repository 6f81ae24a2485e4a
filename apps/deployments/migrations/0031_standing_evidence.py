"""Keep a failed verification and an image's last conclusive lookup apart from later attempts."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0030_monitoring_settings")]

    operations = [
        migrations.AddField(
            "deployment", "failed_previous_attempt", models.BooleanField(default=False, db_default=False)
        ),
        migrations.AddField(
            "registryimage", "conclusive_state", models.CharField(max_length=20, blank=True, default="", db_default="")
        ),
        migrations.AddField("registryimage", "conclusive_at", models.DateTimeField(null=True)),
    ]
