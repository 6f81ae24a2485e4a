"""Complete the pages that earlier versions left undone, and remove the event handler that caught up with them."""

from django.db import migrations

# Version 0.6.0 stored no requests. Workers skip a request whose key has been announced. A handler without a cursor
# starts where the others are.
REQUEST_PAGES_SQL = """
INSERT INTO detection_pagerequest (id, organisation_id, incident_id, environment_id, deduplication_key,
                                   severity, title, headline, is_batch, created_at)
SELECT gen_random_uuid(), detection.organisation_id, incident.id, incident.environment_id,
       'alarm:' || detection.id || ':' || detection.severity, detection.severity, detection.told, incident.title,
       false, detection.raised_at
  FROM detection_alarm detection
  JOIN incidents_incident incident ON incident.id = detection.incident_id
  JOIN incidents_incident survivor ON survivor.id = COALESCE(incident.merged_into_id, incident.id)
 WHERE survivor.resolved_at IS NULL AND EXISTS (
         SELECT FROM timeline_event event
          WHERE event.organisation_id = detection.organisation_id AND event.kind = 'alarm.raised'
            AND event.subject_kind = 'alarm' AND event.subject_id = detection.id::text
            AND (event.id IN (SELECT event_id FROM timeline_failedevent WHERE handler = 'request missing pages')
                 OR event.seq > (
                   SELECT COALESCE(min(seq) FILTER (WHERE handler = 'request missing pages'), min(seq), 0)
                     FROM timeline_eventcursor WHERE organisation_id = detection.organisation_id)))
    ON CONFLICT DO NOTHING
"""
REMOVE_HANDLER_SQL = """
DELETE FROM timeline_failedevent WHERE handler = 'request missing pages';
DELETE FROM timeline_eventcursor WHERE handler = 'request missing pages';
"""
# Version 0.5.0 merged incidents without moving their pages.
MOVE_PAGES_SQL = """
UPDATE communications_page page SET incident_id = duplicate.merged_into_id, routed_at = now()
  FROM incidents_incident duplicate
 WHERE duplicate.id = page.incident_id AND duplicate.merged_into_id IS NOT NULL
"""


class Migration(migrations.Migration):
    dependencies = [
        ("paging", "0005_failure_pages"),
        ("detection", "0018_page_requests"),
        ("readiness", "0006_drop_audit_log_cursor"),
    ]
    operations = [migrations.RunSQL([REQUEST_PAGES_SQL, REMOVE_HANDLER_SQL, MOVE_PAGES_SQL], migrations.RunSQL.noop)]
