"""Let a vote move to another approver slot that its voter could have filled, and count repeated roles in a rule."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0028_request_reasons")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
