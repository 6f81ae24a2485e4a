"""Start the audit log's consumers where the previous version's workers stopped.

That is the end of the log, unless they left work undone. One cursor is enough, because the other handlers start from
it. Messages keep their deduplication keys, so an event that is handled a second time sends nothing.
"""

from django.db import migrations

START_CONSUMERS = """
INSERT INTO timeline_eventcursor (id, organisation_id, handler, seq)
SELECT gen_random_uuid(), head.organisation_id, 'request readiness checks', GREATEST(
         LEAST(
           head.seq,
           (SELECT seq FROM readiness_auditlogcursor WHERE organisation_id = head.organisation_id AND seq > 0),
           (SELECT min(cursor) FROM webhooks_webhookendpoint WHERE organisation_id = head.organisation_id),
           (SELECT min(event.seq) - 1 FROM communications_update unsent
              JOIN timeline_event event ON event.organisation_id = unsent.organisation_id
               AND event.subject_kind = 'update' AND event.subject_id = unsent.id::text
             WHERE unsent.organisation_id = head.organisation_id
               AND (unsent.routed_at IS NULL OR unsent.mailed_at IS NULL)
               AND unsent.created_at > now() - interval '1 hour')),
         (SELECT seq FROM timeline_event
           WHERE organisation_id = head.organisation_id AND recorded_at < now() - interval '1 day'
           ORDER BY seq DESC LIMIT 1))
  FROM timeline_head head
    ON CONFLICT DO NOTHING
"""
# Early versions left this reference in place, and recorded the removal before the cursor's start.
UNSET_REMOVED_CONNECTIONS = """
UPDATE communications_statuspage SET mail_id = NULL
 WHERE mail_id IN (SELECT id FROM providers_connection WHERE removed_at IS NOT NULL)
"""


class Migration(migrations.Migration):
    dependencies = [
        ("communications", "0019_notification_scope"),
        ("providers", "0011_rename_constraints"),
        ("readiness", "0004_check_records"),
        ("timeline", "0008_consumers"),
        ("webhooks", "0001_tables"),
    ]
    operations = [migrations.RunSQL([START_CONSUMERS, UNSET_REMOVED_CONNECTIONS], migrations.RunSQL.noop)]
