"""Keep each day's error threshold. Earlier versions had no way to change it from 1%."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("communications", "0017_update_subject")]
    operations = [
        migrations.AddField(
            "dailychecksummary", "error_threshold_percent", models.FloatField(default=1.0, db_default=1.0)
        )
    ]
