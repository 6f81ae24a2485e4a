"""Record what created a freeze, so that a restore's freeze is not recognised by its reason."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0040_asset_checks")]
    operations = [
        migrations.AddField("freeze", "origin", models.CharField(blank=True, db_default="", default="", max_length=12)),
        migrations.AddConstraint(
            "freeze",
            models.CheckConstraint(
                condition=models.Q(origin__in=["", "user", "operator"])
                | models.Q(origin="restore", stops="rollbacks", scope="all", created_by=None),
                name="freeze_origin_is_valid",
            ),
        ),
    ]
