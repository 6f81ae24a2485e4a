"""Store the results of running the playbook's checks against the live release."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("readiness", "0003_urgent_checks")]

    operations = [
        migrations.AddField(
            model_name="environmentreadiness",
            name="check_records",
            field=models.JSONField(db_default=models.Value({}, models.JSONField()), default=dict),
        ),
    ]
