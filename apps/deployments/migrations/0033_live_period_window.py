"""Let a live period keep its verification window when the environment's changes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0032_configuration_changes")]
    operations = [
        migrations.AddField("liveperiod", "verification_minutes", models.PositiveSmallIntegerField(null=True))
    ]
