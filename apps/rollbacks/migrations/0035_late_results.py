"""Let a runner's late result settle an attempt whose outcome was unknown."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("providers", "0005_runners"), ("rollbacks", "0034_configured_keys")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
