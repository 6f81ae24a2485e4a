"""Store page requests, starting with the detections that the previous version may not have announced yet.

Workers skip a request whose key has been announced, and store the requests for alerts that have a `page_due_at`.
"""

from django.db import migrations, models
from django.db.models.functions import Now

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "PageRequest",
        {
            "incident": TenantForeignKey("incidents.incident", related_name="page_requests"),
            "environment": TenantForeignKey("deployments.environment", related_name="+"),
            "alert": TenantForeignKey("detection.alert", null=True, related_name="+", on_delete=models.SET_NULL),
            "deduplication_key": models.CharField(max_length=120),
            "severity": models.CharField(max_length=2),
            "title": models.TextField(),
            "headline": models.TextField(),
            "is_batch": models.BooleanField(default=False),
            "created_at": models.DateTimeField(db_default=Now()),
            "due_at": models.DateTimeField(db_default=Now()),
        },
        constraints=[
            models.UniqueConstraint(fields=["organisation", "deduplication_key"], name="one_page_request_per_event")
        ],
    )
)
REQUEST_OWED_PAGES = """
INSERT INTO detection_pagerequest (id, organisation_id, incident_id, environment_id, alert_id, deduplication_key,
                                   severity, title, headline, is_batch, created_at)
SELECT gen_random_uuid(), d.organisation_id, i.id, COALESCE(a.environment_id, i.environment_id), a.id,
       'alarm:' || d.id || ':' || d.severity, d.severity, COALESCE(a.title, d.told), COALESCE(a.title, i.title),
       false, d.raised_at
  FROM detection_alarm d
  JOIN incidents_incident own ON own.id = d.incident_id
  JOIN incidents_incident i ON i.id = COALESCE(own.merged_into_id, own.id) AND i.resolved_at IS NULL
  LEFT JOIN LATERAL (SELECT * FROM detection_alert WHERE incident_id = i.id
                        AND paged_at BETWEEN d.raised_at - interval '1 minute' AND d.raised_at
                      ORDER BY paged_at DESC, began_at LIMIT 1) a ON true
 WHERE d.raised_at > now() - CASE WHEN d.severity IN ('P0', 'P1') THEN interval '1 day' ELSE interval '1 hour' END
"""


class Migration(migrations.Migration):
    dependencies = [("detection", "0017_alert_series"), ("incidents", "0016_retained_assessments")]
    operations = [
        TABLES,
        AddTenantConstraints("detection"),
        EnableRowLevelSecurity(),
        migrations.RunSQL(["SET CONSTRAINTS ALL IMMEDIATE", REQUEST_OWED_PAGES]),
    ]
