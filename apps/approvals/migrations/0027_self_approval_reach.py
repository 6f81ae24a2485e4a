"""For the self-approval of a run, count only the users who can propose or approve where its plan reaches."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0026_automatic_requests")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
