"""Use standard names for three fields of an approval request. The columns are unchanged."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("approvals", "0016_enforce_baseline")]

    operations = [
        UpdateModelState(
            migrations.RenameField("approvalrequest", "involved", "involved_ids"),
            migrations.RenameField("approvalrequest", "causes", "involvement_by_person"),
            migrations.RenameField("approvalrequest", "confirm", "confirmation_text"),
            migrations.AlterField(
                "approvalrequest",
                "involved_ids",
                ArrayField(
                    models.UUIDField(),
                    default=list,
                    db_default=models.Value([], ArrayField(models.UUIDField())),
                    db_column="involved",
                ),
            ),
            migrations.AlterField(
                "approvalrequest",
                "involvement_by_person",
                models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()), db_column="causes"),
            ),
            migrations.AlterField(
                "approvalrequest",
                "confirmation_text",
                models.CharField(max_length=100, blank=True, db_column="confirm"),
            ),
        )
    ]
