"""Links a chat announcement to its alert, whose environment decides who may read it."""

import django.db.models.deletion
from django.db import migrations

import apps.timeline.isolation.foreign_keys
from apps.timeline.migration_operations import AddTenantConstraints


class Migration(migrations.Migration):
    dependencies = [
        ("communications", "0015_notified_recipients"),
        ("detection", "0015_alert_observed_at"),
    ]

    operations = [
        migrations.AddField(
            model_name="notification",
            name="alert",
            field=apps.timeline.isolation.foreign_keys.TenantForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="detection.alert",
            ),
        ),
        AddTenantConstraints("communications"),
    ]
