"""Alerts have the times of their source, one whose end was heard first has no incident, and each trigger has a mode."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey


class Migration(migrations.Migration):
    dependencies = [("detection", "0002_agreed_beforehand")]
    operations = [
        migrations.AddField("alert", "began_at", models.DateTimeField(null=True)),
        migrations.AlterField(
            "alert", "rule", TenantForeignKey("detection.alertrule", null=True, related_name="alerts")
        ),
        migrations.AlterField(
            "alert", "incident", TenantForeignKey("incidents.incident", null=True, related_name="alerts")
        ),
        migrations.AddField("watch", "modes", models.JSONField(db_default={}, default=dict)),
        migrations.AddIndex("alert", models.Index(fields=["connection", "key"], name="alerts_by_key")),
        migrations.AddConstraint(
            "alert",
            models.CheckConstraint(
                condition=models.Q(("incident__isnull", False), ("ended_at__isnull", False), _connector="OR"),
                name="an_alert_that_goes_on_has_an_incident",
            ),
        ),
    ]
