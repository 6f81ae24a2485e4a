"""Record what an alert monitors, for sources that give each firing a new key."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("detection", "0016_pre_approval_monitoring_revision")]
    operations = [
        migrations.AddField("alert", "series", models.CharField(max_length=200, blank=True, default="", db_default=""))
    ]
