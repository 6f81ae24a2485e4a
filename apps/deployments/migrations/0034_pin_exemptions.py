"""Let a pin exempt the releases that an ineffective rollback replaced."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0033_live_period_window")]
    operations = [
        migrations.AddField("pin", "exempt_deployment_ids", ArrayField(models.UUIDField(), default=list, db_default=[]))
    ]
