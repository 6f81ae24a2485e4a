"""Use standard names for an environment's monitoring fields and for a pin's enforcement. Columns are unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("deployments", "0034_pin_exemptions")]

    operations = [
        UpdateModelState(
            migrations.RenameField("environment", "serving", "version_endpoint"),
            migrations.AlterField(
                "environment", "version_endpoint", models.JSONField(blank=True, default=dict, db_column="serving")
            ),
            migrations.RenameField("environment", "probe", "probe_settings"),
            migrations.AlterField(
                "environment", "probe_settings", models.JSONField(blank=True, default=dict, db_column="probe")
            ),
            migrations.RenameField("environment", "error_limit_percent", "error_threshold_percent"),
            migrations.AlterField(
                "environment",
                "error_threshold_percent",
                models.FloatField(default=1.0, db_column="error_limit_percent"),
            ),
            migrations.RenameField("pin", "holds", "is_enforced_by_provider"),
            migrations.AlterField("pin", "is_enforced_by_provider", models.BooleanField(null=True, db_column="holds")),
        )
    ]
