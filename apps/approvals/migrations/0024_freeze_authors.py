"""Protect a freeze only while its author can act, and require the fix option for every forward run."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0023_break_glass_reach")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
