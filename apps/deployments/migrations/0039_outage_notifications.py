"""Let a team turn off the notifications of an environment's outages."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0038_target_trials")]
    operations = [
        migrations.AddField("environment", "notifies_outages", models.BooleanField(default=True, db_default=True))
    ]
