"""Require a user who acts alone to have permission in every environment that the plan or freeze reaches."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0022_approval_functions")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
