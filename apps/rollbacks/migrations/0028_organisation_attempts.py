"""Name the reverse relation from an organisation to its attempts. The schema is unchanged."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0027_rename_constraints")]

    operations = [
        UpdateModelState(
            migrations.AlterField(
                "attempt",
                "organisation",
                models.ForeignKey(
                    "accounts.organisation",
                    on_delete=models.PROTECT,
                    related_name="attempts",
                    db_index=False,
                    db_constraint=False,
                ),
            )
        )
    ]
