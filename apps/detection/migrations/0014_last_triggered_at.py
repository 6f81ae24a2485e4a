"""Records when a trigger last reported an incident, so that its next poll finds the same one."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("detection", "0013_rename_constraints"),
    ]

    operations = [
        migrations.AddField(
            model_name="incidentdetection",
            name="last_triggered_at",
            field=models.DateTimeField(null=True),
        ),
    ]
