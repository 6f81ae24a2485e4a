"""Record what a rollback target no longer fits, so that advice can show it without planning."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0043_has_workers")]
    operations = [migrations.AddField("deployment", "stored_mismatch", models.JSONField(null=True))]
