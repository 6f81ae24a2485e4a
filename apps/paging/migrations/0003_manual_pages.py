"""Store a manual page's sender, target and message."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints


class Migration(migrations.Migration):
    dependencies = [("paging", "0002_repeats")]
    operations = [
        migrations.AddField("page", "sender", TenantForeignKey("accounts.person", null=True, related_name="+")),
        migrations.AddField("page", "target_person", TenantForeignKey("accounts.person", null=True, related_name="+")),
        migrations.AddField("page", "target_role", TenantForeignKey("accounts.role", null=True, related_name="+")),
        migrations.AddField("page", "message", models.TextField(default="", db_default="")),
        migrations.AddConstraint(
            "page",
            models.CheckConstraint(
                condition=models.Q(target_person=None) | models.Q(target_role=None), name="one_target_per_page"
            ),
        ),
        AddTenantConstraints("paging"),
    ]
