"""Store where an incident's start time comes from. No start time changes."""

from django.db import migrations, models

# Other rows do not show whether their start was measured or stated, or was the time at which a proposal was submitted.
MARK_DECLARED = """
UPDATE incidents_incident SET start_source = 'declared'
WHERE started_at BETWEEN declared_at - interval '1 second' AND declared_at + interval '1 second'
"""


class Migration(migrations.Migration):
    dependencies = [("incidents", "0018_inherited_impact")]
    operations = [
        migrations.AddField(
            "incident", "start_source", models.CharField(db_default="unknown", default="unknown", max_length=10)
        ),
        migrations.AddConstraint(
            "incident",
            models.CheckConstraint(
                condition=models.Q(start_source__in=["measured", "stated", "declared", "unknown"]),
                name="incident_start_source_is_valid",
            ),
        ),
        migrations.RunSQL([MARK_DECLARED, "SET CONSTRAINTS ALL IMMEDIATE"], migrations.RunSQL.noop),
    ]
