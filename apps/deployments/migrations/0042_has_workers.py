"""Record whether the hosting provider reports background workers, whose jobs no check covers."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0041_freeze_origin")]
    operations = [
        migrations.AddField("environment", "has_workers", models.BooleanField(db_default=False, default=False)),
    ]
