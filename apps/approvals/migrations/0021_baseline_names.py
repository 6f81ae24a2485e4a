from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0020_waiting_rules")]
    operations = [migrations.RunSQL([SQL])]
