"""Record who last changed each field of a revision."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("playbooks", "0011_playbook_file_deleted_at"),
    ]

    operations = [
        migrations.AddField(
            model_name="revision",
            name="authors",
            field=models.JSONField(db_default=models.Value({}, models.JSONField()), default=dict),
        ),
    ]
