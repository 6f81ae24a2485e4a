"""Use standard names for fields. Columns are unchanged."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0002_standing_subscriptions")]
    operations = [
        UpdateModelState(
            migrations.RenameField("route", "only_visible", "customer_visible_only"),
            migrations.RenameField("statuspage", "mail", "email_connection"),
            migrations.AlterField(
                "route", "customer_visible_only", models.BooleanField(default=False, db_column="only_visible")
            ),
            migrations.AlterField(
                "statuspage",
                "email_connection",
                TenantForeignKey("providers.Connection", null=True, related_name="+", db_column="mail_id"),
            ),
        )
    ]
