"""Store the kind of the checklists that versions before 0.10.0 created, which had a fixed title for each kind."""

from django.db import migrations, models

BACKFILL_SQL = """
UPDATE checklists_checklist SET kind = CASE
    WHEN rollback_id IS NOT NULL THEN 'general'  -- a playbook's checklist can have any title
    WHEN title = 'Tasks' THEN 'tasks'
    WHEN title IN ('Post-mortem action items', 'So that it does not happen again') THEN 'action_items'
    WHEN title IN ('External follow-ups', 'What those outside are owed') THEN 'external_follow_ups'
    ELSE 'general' END
 WHERE kind = ''
"""


class Migration(migrations.Migration):
    dependencies = [("checklists", "0006_checklist_kinds")]
    operations = [
        migrations.AlterField(
            "checklist", "kind", models.CharField(max_length=20, default="general", db_default="general")
        ),
        migrations.RunSQL([BACKFILL_SQL], migrations.RunSQL.noop),
    ]
