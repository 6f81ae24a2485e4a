"""Record who was notified of incidents and maintenance, and backfill the record from earlier notifications."""

from django.db import migrations, models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "NotifiedRecipient",
        {
            "incident": TenantForeignKey("incidents.incident", null=True, related_name="+"),
            "maintenance": TenantForeignKey("communications.maintenance", null=True, related_name="+"),
            "subscription": TenantForeignKey(
                "communications.subscription", null=True, on_delete=models.CASCADE, related_name="+"
            ),
            "route": TenantForeignKey("communications.route", null=True, on_delete=models.CASCADE, related_name="+"),
            "status": models.CharField(max_length=12),
            "title": models.CharField(max_length=200),
            "notified_at": models.DateTimeField(),
        },
        constraints=[
            models.UniqueConstraint(
                fields=["incident", "maintenance", "subscription", "route"],
                nulls_distinct=False,
                name="unique_notified_recipient",
            ),
            models.CheckConstraint(
                condition=Q(incident=None) ^ Q(maintenance=None), name="notified_recipient_has_one_topic"
            ),
            models.CheckConstraint(
                condition=Q(subscription=None) ^ Q(route=None), name="notified_recipient_has_one_destination"
            ),
            models.CheckConstraint(
                condition=Q(status__in=["affected", "withdrawn", "ended"]), name="notified_recipient_status_is_valid"
            ),
        ],
    )
)

# The previous version does not know this table and must still be able to delete a subscription.
CASCADE_SQL = """
ALTER TABLE communications_notifiedrecipient
  DROP CONSTRAINT communications_notifiedrecipient_subscription_wall,
  ADD CONSTRAINT communications_notifiedrecipient_subscription_wall FOREIGN KEY (organisation_id, subscription_id)
      REFERENCES communications_subscription (organisation_id, id) ON DELETE CASCADE
"""

# The subscribers of maintenance were not recorded, so assume those who follow it and had confirmed by its last revision.
# A rule keeps the title from its last subject. `notified_at` is now, so that earlier changes cause no notices.
BACKFILL_SQL = """
INSERT INTO communications_notifiedrecipient
       (id, organisation_id, incident_id, subscription_id, route_id, status, title, notified_at)
SELECT gen_random_uuid(), incident.organisation_id, incident.id, recipient.subscription_id, recipient.route_id,
       CASE WHEN survivor.resolved_at IS NULL THEN 'affected' ELSE 'ended' END,
       COALESCE(recipient.title, incident.title), now()
  FROM (SELECT incident_id, subscription_id, NULL::uuid AS route_id, NULL AS title FROM communications_heard
        UNION ALL
        SELECT incident_id, NULL, route_id, substring((array_agg(subject ORDER BY created_at DESC))[1] FROM ': (.+)')
          FROM communications_notice
         WHERE route_id IS NOT NULL AND update_id IS NOT NULL
         GROUP BY incident_id, route_id) recipient
  JOIN incidents_incident incident ON incident.id = recipient.incident_id
  JOIN incidents_incident survivor ON survivor.id = COALESCE(incident.merged_into_id, incident.id);

INSERT INTO communications_notifiedrecipient
       (id, organisation_id, maintenance_id, subscription_id, route_id, status, title, notified_at)
SELECT gen_random_uuid(), maintenance.organisation_id, maintenance.id, recipient.subscription_id, recipient.route_id,
       'affected', maintenance.title, now()
  FROM communications_maintenance maintenance, LATERAL (
       SELECT subscription.id AS subscription_id, NULL::uuid AS route_id
         FROM communications_subscription subscription
         LEFT JOIN communications_chosenpart selection ON selection.subscription_id = subscription.id
        WHERE subscription.organisation_id = maintenance.organisation_id AND subscription.incident_id IS NULL
          AND subscription.confirmed_at <= maintenance.changed_at
          AND (selection.id IS NULL AND NOT subscription.component_removed OR selection.component_id IN (
               SELECT component_id FROM communications_maintenancepart WHERE maintenance_id = maintenance.id))
          AND EXISTS (SELECT FROM communications_notice WHERE organisation_id = maintenance.organisation_id
                         AND starts_with(reason, 'subscribers:' || maintenance.id))
       UNION
       SELECT NULL, route_id FROM communications_notice
        WHERE organisation_id = maintenance.organisation_id AND route_id IS NOT NULL
          AND starts_with(reason, 'maintenance:' || maintenance.id)) recipient
 WHERE maintenance.cancelled_at IS NULL AND maintenance.ends_at > now();
"""


class Migration(migrations.Migration):
    dependencies = [("communications", "0014_pages"), ("incidents", "0008_merging")]
    operations = [
        TABLES,
        AddTenantConstraints("communications"),
        EnableRowLevelSecurity("communications"),
        migrations.RunSQL(CASCADE_SQL),
        migrations.RunSQL(BACKFILL_SQL),
    ]
