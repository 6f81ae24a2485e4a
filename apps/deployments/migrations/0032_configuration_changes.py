"""Record a deployment's configuration, and whether that is all it changed."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0031_standing_evidence")]

    operations = [
        migrations.AddField(
            "deployment", "configuration", models.CharField(max_length=200, blank=True, default="", db_default="")
        ),
        migrations.AddField(
            "deployment", "is_configuration_change", models.BooleanField(default=False, db_default=False)
        ),
        migrations.AddField("deployment", "has_proven_build", models.BooleanField(default=False, db_default=False)),
    ]
