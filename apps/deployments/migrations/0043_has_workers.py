"""Record whether the hosting provider reports background workers, whose jobs no check covers."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0042_maintenance_mode")]
    operations = [
        migrations.AddField("environment", "has_workers", models.BooleanField(db_default=False, default=False)),
    ]
