"""Drop the audit log cursor and the inputs hash, which only version 0.6.0 used."""

from django.db import migrations

# That version may have created organisations after `communications.0020_start_consumers`. Without a cursor, their
# consumers would replay the whole log.
START_CONSUMERS_SQL = """
INSERT INTO timeline_eventcursor (id, organisation_id, handler, seq)
SELECT gen_random_uuid(), former.organisation_id, 'request readiness checks', GREATEST(
         LEAST(
           former.seq,
           (SELECT min(cursor) FROM webhooks_webhookendpoint WHERE organisation_id = former.organisation_id),
           (SELECT min(event.seq) - 1 FROM communications_update unsent
              JOIN timeline_event event ON event.organisation_id = unsent.organisation_id
               AND event.subject_kind = 'update' AND event.subject_id = unsent.id::text
             WHERE unsent.organisation_id = former.organisation_id
               AND (unsent.routed_at IS NULL OR unsent.mailed_at IS NULL)
               AND unsent.created_at > now() - interval '1 hour')),
         (SELECT seq FROM timeline_event
           WHERE organisation_id = former.organisation_id AND recorded_at < now() - interval '1 day'
           ORDER BY seq DESC LIMIT 1))
  FROM readiness_auditlogcursor former
 WHERE former.seq > 0 AND NOT EXISTS (SELECT FROM timeline_eventcursor WHERE organisation_id = former.organisation_id)
"""


class Migration(migrations.Migration):
    dependencies = [("readiness", "0005_daily_summary"), ("communications", "0020_start_consumers")]
    operations = [
        migrations.RunSQL(["SET CONSTRAINTS ALL IMMEDIATE", START_CONSUMERS_SQL]),
        migrations.DeleteModel("AuditLogCursor"),
        migrations.RemoveField("environmentreadiness", "inputs_hash"),
    ]
