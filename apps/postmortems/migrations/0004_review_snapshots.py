"""Store what a reviewer approved, and which of a revision's fields are generated."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantOneToOneField
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

TABLES = MakeTables(
    define_tenant_table(
        "ReviewSnapshot",
        {
            "revision": TenantOneToOneField("postmortems.postmortemrevision", related_name="+"),
            "time_zone": models.TextField(),
            "metrics_table": models.TextField(),
            "public_sections": models.JSONField(),
        },
    ),
)

RULES = """
CREATE TRIGGER review_snapshot_is_immutable BEFORE UPDATE OR DELETE ON postmortems_reviewsnapshot
  FOR EACH ROW EXECUTE FUNCTION reject_change();
"""


class Migration(migrations.Migration):
    dependencies = [("postmortems", "0003_rename_constraints")]
    operations = [
        migrations.AddField("postmortemrevision", "generated_fields", ArrayField(models.TextField(), null=True)),
        TABLES,
        AddTenantConstraints("postmortems"),
        EnableRowLevelSecurity(),
        migrations.RunSQL(RULES, migrations.RunSQL.noop),
    ]
