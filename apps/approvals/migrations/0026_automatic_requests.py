"""Mark the requests that the portal made, and let a monitor's owner approve a proposal that was pre-approved."""

from django.db import migrations, models

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)

# The audit log has always named the portal as the actor of these requests.
MARK_EXISTING = """
UPDATE approvals_question q SET is_automatic = true
  FROM timeline_event e
 WHERE q.kind = 'rollback.start' AND e.organisation_id = q.organisation_id AND e.subject_kind = 'question'
   AND e.subject_id = q.id::text AND e.kind = 'question.asked' AND e.actor_id IS NULL;
SET CONSTRAINTS ALL IMMEDIATE;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("approvals", "0025_restore_freezes"),
        ("detection", "0022_replaced_proposals"),
        ("playbooks", "0012_revision_authors"),
    ]
    operations = [
        migrations.AddField("approvalrequest", "is_automatic", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("approvalrequest", "monitor_owner_id", models.UUIDField(null=True)),
        migrations.AddField("vote", "is_requester_exempt", models.BooleanField(default=False, db_default=False)),
        migrations.RemoveConstraint("vote", "no_vote_on_own_request"),
        migrations.AddConstraint(
            "vote",
            models.CheckConstraint(
                condition=~models.Q(person=models.F("requester_id")) | models.Q(is_requester_exempt=True),
                name="no_vote_on_own_request",
            ),
        ),
        migrations.RunSQL(MARK_EXISTING, migrations.RunSQL.noop),
        migrations.RunSQL([SQL], migrations.RunSQL.noop),
    ]
