from django.db import migrations, models

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0018_emergency_rule")]
    operations = [
        migrations.RunSQL([SQL]),
        migrations.AddConstraint(
            "rule",
            models.CheckConstraint(
                condition=~models.Q(active=True, required_approvers__has_key="alone"),
                name="self_approval_rule_is_retired",
            ),
        ),
    ]
