"""Let break-glass lift a restore's freeze if no other user could approve the lift."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0024_freeze_authors"), ("deployments", "0041_freeze_origin")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
