"""Stores earlier impact periods, and allows several open detected incidents in one environment."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("incidents", "0010_rename_constraints"),
    ]

    operations = [
        migrations.RemoveConstraint(
            model_name="incident",
            name="one_detected_incident_per_environment",
        ),
        migrations.AddField(
            model_name="incident",
            name="impact_changed_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="incident",
            name="impact_history",
            field=models.JSONField(db_default=[], default=list),
        ),
    ]
