"""Record the rollbacks that await their fix. Earlier rollbacks get no block."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0045_freeze_origins")]
    operations = [
        migrations.AddField(
            "environment",
            "stored_fix_blocks",
            models.JSONField(blank=True, db_default=models.Value([], models.JSONField()), default=list),
        ),
    ]
