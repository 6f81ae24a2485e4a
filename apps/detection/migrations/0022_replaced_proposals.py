"""Let a monitor propose again for a release if the portal itself withdrew its earlier proposals."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("detection", "0021_responses")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
