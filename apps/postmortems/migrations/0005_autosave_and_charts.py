"""Store autosaved edits, the requested reviewer, and the data of a post-mortem's charts."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey, TenantOneToOneField
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "WorkingCopy",
        {
            "postmortem": TenantOneToOneField("postmortems.postmortem", related_name="+"),
            "base": TenantForeignKey("postmortems.postmortemrevision", related_name="+"),
            "edits": models.JSONField(default=dict),
            "author_ids": models.JSONField(default=dict),
        },
        db_table="postmortems_wording_copy",
    ),
    define_tenant_table(
        "ErrorRateArchive",
        {
            "incident": TenantOneToOneField("incidents.incident", related_name="+", on_delete=models.CASCADE),
            "series": models.JSONField(),
        },
    ),
)


class Migration(migrations.Migration):
    dependencies = [("postmortems", "0004_review_snapshots")]
    operations = [
        migrations.AddField(
            "postmortem", "requested_reviewer", TenantForeignKey("accounts.person", null=True, related_name="+")
        ),
        migrations.AddField("reviewsnapshot", "charts", models.JSONField(null=True)),
        TABLES,
        AddTenantConstraints("postmortems"),
        EnableRowLevelSecurity(),
    ]
