"""Let readiness changes wait for the daily summary."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("readiness", "0004_check_records")]

    operations = [
        migrations.AddField("problem", "summary_due_at", models.DateTimeField(null=True)),
        migrations.AddField("notifiedcause", "summary_due_at", models.DateTimeField(null=True)),
        migrations.AddField(
            "notifiedcause", "resolves_in_summary", models.BooleanField(db_default=False, default=False)
        ),
        migrations.AddField(
            "notifiedcause", "check_name", models.CharField(blank=True, db_default="", default="", max_length=20)
        ),
    ]
