"""Let a renewal await approval beside the pre-approval that it will replace."""

from django.db import migrations, models

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0022_approval_functions"), ("detection", "0019_self_approval")]
    operations = [
        migrations.AddField("preapproval", "is_pending_renewal", models.BooleanField(default=False, db_default=False)),
        migrations.RemoveConstraint("preapproval", "one_active_pre_approval_per_watch"),
        migrations.AddConstraint(
            "preapproval",
            models.UniqueConstraint(
                fields=["organisation", "watch", "is_pending_renewal"],
                condition=models.Q(ended_at=None),
                name="one_active_pre_approval_per_watch",
            ),
        ),
        migrations.RunSQL([SQL]),
    ]
