"""Titles and items have no length limit, because the values of their placeholders have none."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("checklists", "0007_backfill_kinds")]

    operations = [
        migrations.AlterField(model_name="checklist", name="title", field=models.TextField()),
        migrations.AlterField(model_name="item", name="text", field=models.TextField()),
    ]
