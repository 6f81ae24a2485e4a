"""Keep workers up to 0.11.0, which do not refuse a newer database, from taking runs."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0039_drop_function_wrappers")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
