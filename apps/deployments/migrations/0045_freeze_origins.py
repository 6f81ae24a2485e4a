"""Store the origin of the freezes that versions before 0.10.0 created, and require one."""

from django.db import migrations, models
from django.db.models import Q

from apps.timeline.migration_operations import read_sql

# A restore had a fixed reason. An operator can type it too, but is named on one row of the global freeze.
BACKFILL_SQL = """
UPDATE deployments_freeze stored SET origin = CASE
    WHEN scope <> 'all' THEN 'user'
    WHEN stops = 'rollbacks' AND together IS NOT NULL
     AND starts_with(reason, 'The database was restored or taken over ')
     AND NOT EXISTS (SELECT FROM deployments_freeze other WHERE other.together = stored.together
                        AND (other.created_by_id IS NOT NULL OR other.origin = 'operator')) THEN 'restore'
    ELSE 'operator' END
 WHERE origin = ''
"""


class Migration(migrations.Migration):
    dependencies = [("deployments", "0044_stored_mismatch"), ("approvals", "0031_slot_permissions")]
    operations = [
        # A table with pending trigger events cannot be altered.
        migrations.RunSQL(["SET CONSTRAINTS ALL IMMEDIATE", BACKFILL_SQL]),
        migrations.AlterField("freeze", "origin", models.CharField(max_length=12)),
        migrations.RemoveConstraint("freeze", "freeze_origin_is_valid"),
        migrations.AddConstraint(
            "freeze",
            models.CheckConstraint(
                condition=Q(origin__in=["user", "operator"])
                | Q(origin="restore", stops="rollbacks", scope="all", created_by=None),
                name="freeze_origin_is_valid",
            ),
        ),
        migrations.RunSQL([read_sql(__file__)]),
    ]
