"""Complete the recipients and subscriptions that earlier versions stored, and drop the former table of recipients."""

from django.db import migrations

# Version 0.5.0 may have notified subscribers after `communications.0015_notified_recipients`. A record is missing on
# purpose if another one covers the address and the incident, or if the address has unsubscribed from the incident.
RECIPIENTS_SQL = """
INSERT INTO communications_notifiedrecipient
       (id, organisation_id, incident_id, subscription_id, status, title, notified_at)
SELECT gen_random_uuid(), heard.organisation_id, incident.id, subscription.id,
       CASE WHEN survivor.resolved_at IS NULL THEN 'affected' ELSE 'ended' END, incident.title, now()
  FROM communications_heard heard
  JOIN communications_subscription subscription ON subscription.id = heard.subscription_id
  JOIN incidents_incident incident ON incident.id = heard.incident_id
  JOIN incidents_incident survivor ON survivor.id = COALESCE(incident.merged_into_id, incident.id)
 WHERE NOT EXISTS (
         SELECT FROM communications_notifiedrecipient record
           JOIN communications_subscription recorded ON recorded.id = record.subscription_id
           JOIN incidents_incident topic ON topic.id = record.incident_id
          WHERE recorded.address = subscription.address AND COALESCE(topic.merged_into_id, topic.id) = survivor.id)
   AND NOT EXISTS (
         SELECT FROM incidents_incident muted
          WHERE muted.id = ANY (subscription.muted_incident_ids)
            AND COALESCE(muted.merged_into_id, muted.id) = survivor.id)
"""
# Earlier versions set `has_selection` only when a selected component was removed.
SELECTIONS_SQL = """
UPDATE communications_subscription SET component_removed = true
 WHERE NOT component_removed AND id IN (SELECT subscription_id FROM communications_chosenpart)
"""


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0008_start_notices")]
    operations = [
        migrations.RunSQL(["SET CONSTRAINTS ALL IMMEDIATE", RECIPIENTS_SQL, SELECTIONS_SQL]),
        migrations.DeleteModel("NotifiedIncident"),
    ]
