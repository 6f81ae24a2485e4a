"""Let a device be an account in a push app, with encrypted credentials."""

from django.db import migrations, models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import TenantOneToOneField
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "DeviceCredential",
        {
            "ciphertext": models.TextField(),
            "device": TenantOneToOneField("notifications.device", related_name="credentials", on_delete=models.CASCADE),
        },
    ),
)


class Migration(migrations.Migration):
    dependencies = [("notifications", "0003_channel_failures")]
    operations = [
        TABLES,
        migrations.AddField("device", "kind", models.CharField(max_length=8, default="phone", db_default="phone")),
        migrations.AddField("notification", "silence_after", models.DateTimeField(null=True)),
        migrations.AlterField(
            "notification",
            "delivery_channel",
            models.CharField(max_length=8, blank=True, db_default="", db_column="way"),
        ),
        migrations.AddIndex(
            "notification",
            models.Index(fields=["silence_after"], name="alerting_pages", condition=Q(silence_after__isnull=False)),
        ),
        migrations.RemoveConstraint("notification", "notification_has_a_destination"),
        migrations.AddConstraint(
            "notification",
            models.CheckConstraint(
                condition=Q(connection__isnull=False)
                | Q(person__isnull=False, delivery_channel="mail", device=None)
                | Q(person__isnull=False, device__isnull=False),
                name="notification_has_a_destination",
            ),
        ),
        AddTenantConstraints("notifications"),
        EnableRowLevelSecurity(),
    ]
