"""Use standard names for fields of steps and attempts. Columns are unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState

APPROVAL_STATES = [
    ("", "Not required"),
    ("needed", "Required"),
    ("asked", "Requested"),
    ("granted", "Approved"),
    ("refused", "Rejected"),
]


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0030_rollback_effects")]

    operations = [
        UpdateModelState(
            migrations.RenameField("step", "agreement", "approval_state"),
            migrations.AlterField(
                "step",
                "approval_state",
                models.CharField(blank=True, choices=APPROVAL_STATES, db_column="agreement", default="", max_length=8),
            ),
            migrations.RenameField("step", "proof", "readings"),
            migrations.AlterField("step", "readings", models.JSONField(db_column="proof", default=list)),
            migrations.RenameField("attempt", "verdict", "reconciliation_message"),
            migrations.AlterField(
                "attempt",
                "reconciliation_message",
                models.TextField(blank=True, db_column="verdict", db_default="", default=""),
            ),
        )
    ]
