"""Move the models of stored samples into this app. Their tables stay."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    initial = True
    dependencies = [("checks", "0001_tables"), ("detection", "0015_alert_observed_at")]
    operations = [
        UpdateModelState(
            MoveModel("checks", "ProbeRound"),
            MoveModel("detection", "ReleaseObservation"),
            MoveModel("detection", "VerificationSample"),
            migrations.AlterField(
                "verificationsample",
                "observation",
                TenantForeignKey("health.releaseobservation", related_name="samples", on_delete=models.CASCADE),
            ),
        )
    ]
