"""Adds pages, and tracks the PagerDuty incidents of open incidents so that they are resolved with them."""

import django.db.models.deletion
from django.db import migrations, models

import apps.core.ids
import apps.timeline.isolation.foreign_keys
from apps.timeline.migration_operations import AddTenantConstraints, EnableRowLevelSecurity

TRACK_OPEN_TRIGGERS = """
UPDATE communications_notice AS notification SET pager_state = 'triggered'
FROM providers_connection AS connection, incidents_incident AS incident, incidents_incident AS survivor
WHERE connection.id = notification.connection_id AND connection.provider = 'pagerduty'
  AND incident.id = notification.incident_id
  AND survivor.id = COALESCE(incident.merged_into_id, incident.id) AND survivor.resolved_at IS NULL
  AND notification.update_id IS NULL AND NOT starts_with(notification.reason, 'corrected:')
"""


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0014_rename_constraints"),
        ("approvals", "0013_rename_constraints"),
        ("communications", "0013_maintenance_relations"),
        ("deployments", "0026_organisation_environments"),
        ("detection", "0013_rename_constraints"),
        ("incidents", "0010_rename_constraints"),
        ("providers", "0011_rename_constraints"),
    ]

    operations = [
        migrations.AddField(
            model_name="notification",
            name="page_level",
            field=models.CharField(
                blank=True,
                choices=[
                    ("pager", "external pager"),
                    ("primary", "primary on call"),
                    ("secondary", "secondary on call"),
                    ("manager", "manager on call"),
                    ("administrators", "administrators"),
                ],
                db_default="",
                default="",
                max_length=16,
            ),
        ),
        migrations.AddField(
            model_name="notification",
            name="pager_state",
            field=models.CharField(
                blank=True,
                choices=[("triggered", "Triggered"), ("acknowledged", "Acknowledged"), ("resolved", "Resolved")],
                db_default="",
                default="",
                max_length=12,
            ),
        ),
        migrations.AddField(
            model_name="notification",
            name="trigger",
            field=apps.timeline.isolation.foreign_keys.TenantForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="communications.notification",
            ),
        ),
        migrations.CreateModel(
            name="Page",
            fields=[
                (
                    "id",
                    models.UUIDField(default=apps.core.ids.new_id, editable=False, primary_key=True, serialize=False),
                ),
                ("deduplication_key", models.CharField(max_length=120)),
                ("severity", models.CharField(max_length=2)),
                ("title", models.TextField()),
                (
                    "level",
                    models.CharField(
                        choices=[
                            ("pager", "external pager"),
                            ("primary", "primary on call"),
                            ("secondary", "secondary on call"),
                            ("manager", "manager on call"),
                            ("administrators", "administrators"),
                        ],
                        max_length=16,
                    ),
                ),
                ("escalates_at", models.DateTimeField(null=True)),
                ("triggered_at", models.DateTimeField()),
                ("routed_at", models.DateTimeField()),
                ("acknowledged_at", models.DateTimeField(null=True)),
                ("resolved_at", models.DateTimeField(null=True)),
                (
                    "acknowledged_by",
                    apps.timeline.isolation.foreign_keys.TenantForeignKey(
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="accounts.person",
                    ),
                ),
                (
                    "alert",
                    apps.timeline.isolation.foreign_keys.TenantForeignKey(
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.SET_NULL,
                        related_name="+",
                        to="detection.alert",
                    ),
                ),
                (
                    "environment",
                    apps.timeline.isolation.foreign_keys.TenantForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="deployments.environment",
                    ),
                ),
                (
                    "incident",
                    apps.timeline.isolation.foreign_keys.TenantForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="pages",
                        to="incidents.incident",
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="accounts.organisation",
                    ),
                ),
            ],
        ),
        migrations.AddField(
            model_name="notification",
            name="page",
            field=apps.timeline.isolation.foreign_keys.TenantForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="notifications",
                to="communications.page",
            ),
        ),
        migrations.AddIndex(
            model_name="notification",
            index=models.Index(
                condition=models.Q(("pager_state__in", ["triggered", "acknowledged"]), ("trigger", None)),
                fields=["incident"],
                name="open_pager_triggers",
            ),
        ),
        migrations.AddIndex(
            model_name="page",
            index=models.Index(condition=models.Q(("resolved_at", None)), fields=["incident"], name="unresolved_pages"),
        ),
        migrations.AddConstraint(
            model_name="page",
            constraint=models.UniqueConstraint(fields=("organisation", "deduplication_key"), name="one_page_per_event"),
        ),
        migrations.AddConstraint(
            model_name="page",
            constraint=models.CheckConstraint(
                condition=models.Q(("level__in", ["pager", "primary", "secondary", "manager", "administrators"])),
                name="page_level_is_valid",
            ),
        ),
        migrations.AddConstraint(
            model_name="page",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    ("escalates_at", None), models.Q(("acknowledged_at", None), ("resolved_at", None)), _connector="OR"
                ),
                name="only_triggered_pages_escalate",
            ),
        ),
        AddTenantConstraints("communications"),
        EnableRowLevelSecurity("communications"),
        migrations.RunSQL(TRACK_OPEN_TRIGGERS, migrations.RunSQL.noop),
    ]
