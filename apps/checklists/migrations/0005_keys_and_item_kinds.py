"""Identify a playbook's checklists by position, and record what checks an item off automatically."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("checklists", "0004_rename_constraints")]
    operations = [
        migrations.AddField("checklist", "key", models.CharField(blank=True, db_default="", default="", max_length=40)),
        migrations.AddField("item", "kind", models.CharField(blank=True, db_default="", default="", max_length=20)),
        migrations.AddField("item", "reference", models.TextField(blank=True, db_default="", default="")),
        migrations.AddField("item", "closing_reason", models.TextField(blank=True, db_default="", default="")),
        migrations.AddIndex("checklist", models.Index(fields=["rollback_id"], name="checklists_by_rollback")),
    ]
