"""Keep the evidence about a deployment apart from the result of its latest verification attempt."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0028_release_key_lock")]

    operations = [
        migrations.AddField(
            "deployment",
            "verification_coverage",
            models.CharField(max_length=100, blank=True, default="", db_default=""),
        ),
        migrations.AddField("deployment", "verification_attempt", models.PositiveIntegerField(default=0, db_default=0)),
        migrations.AddField("deployment", "passed_verification", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("deployment", "adverse_evidence_at", models.DateTimeField(null=True)),
    ]
