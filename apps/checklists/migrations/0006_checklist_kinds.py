"""Record what a checklist is for. Rows without a kind are classified by `match_kind`."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("checklists", "0005_keys_and_item_kinds")]
    operations = [
        migrations.AddField(
            "checklist", "kind", models.CharField(blank=True, db_default="", default="", max_length=20)
        ),
    ]
