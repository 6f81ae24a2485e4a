"""Bind pre-approvals to the after_switch commands of an environment's Compose projects."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("detection", "0022_replaced_proposals"), ("approvals", "0027_self_approval_reach")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
