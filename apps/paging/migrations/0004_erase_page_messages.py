"""Erase a user's one-word name from page messages and tasks, as from other prose."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("paging", "0003_manual_pages"), ("rollbacks", "0025_rename_functions")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
