"""Record when a playbook's file was deleted in Git."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("playbooks", "0010_organisation_playbooks"),
    ]

    operations = [
        migrations.AddField(
            model_name="playbook",
            name="file_deleted_at",
            field=models.DateTimeField(null=True),
        ),
    ]
