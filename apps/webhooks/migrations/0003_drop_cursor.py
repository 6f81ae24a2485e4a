"""Drop each endpoint's own cursor, which only version 0.6.0 read."""

from django.db import migrations

# That version may have added endpoints after `0002_start_seq`. An event that awaits a retry must stay after the start.
BACKFILL_SQL = """
UPDATE webhooks_webhookendpoint endpoint SET start_seq = LEAST(cursor, (
         SELECT min(event.seq) - 1 FROM timeline_failedevent failure
           JOIN timeline_event event ON event.id = failure.event_id
          WHERE failure.organisation_id = endpoint.organisation_id AND failure.handler = 'queue webhooks'))
 WHERE start_seq = 0
"""


class Migration(migrations.Migration):
    dependencies = [("webhooks", "0002_start_seq"), ("readiness", "0006_drop_audit_log_cursor")]  # it reads the cursor
    operations = [migrations.RunSQL([BACKFILL_SQL]), migrations.RemoveField("webhookendpoint", "cursor")]
