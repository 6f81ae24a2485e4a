"""Bind a pre-approval to its environment's monitoring settings. Both counters start at 0, so existing ones apply."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("detection", "0015_alert_observed_at")]
    operations = [
        migrations.AddField("preapproval", "monitoring_revision", models.PositiveIntegerField(default=0, db_default=0))
    ]
