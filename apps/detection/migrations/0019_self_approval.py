from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [
        ("approvals", "0018_emergency_rule"),
        ("detection", "0018_page_requests"),
        ("drills", "0004_rename_constraints"),
    ]
    operations = [migrations.RunSQL([SQL])]
