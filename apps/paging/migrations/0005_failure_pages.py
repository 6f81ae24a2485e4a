"""Let a page belong to a failure instead of an incident."""

from django.db import migrations, models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints


class Migration(migrations.Migration):
    dependencies = [("paging", "0004_erase_page_messages"), ("detection", "0022_replaced_proposals")]
    operations = [
        migrations.AlterField(
            "page", "incident", TenantForeignKey("incidents.incident", null=True, related_name="pages")
        ),
        migrations.AddField("page", "failure", TenantForeignKey("detection.failure", null=True, related_name="+")),
        migrations.AddConstraint(
            "page",
            models.CheckConstraint(
                condition=Q(incident=None, failure__isnull=False) | Q(incident__isnull=False, failure=None),
                name="page_has_an_incident_or_a_failure",
            ),
        ),
        AddTenantConstraints("paging"),
    ]
